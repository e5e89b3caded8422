// Krossbow, on the JDK's WebSocket client.

import java.io.IOException
import java.util.concurrent.CopyOnWriteArrayList
import kotlin.system.exitProcess
import kotlin.time.Duration.Companion.seconds
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.channels.ReceiveChannel
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.produceIn
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import kotlinx.io.bytestring.ByteString
import kotlinx.io.bytestring.encodeToByteString
import org.hildan.krossbow.stomp.StompClient
import org.hildan.krossbow.stomp.StompSession
import org.hildan.krossbow.stomp.config.HeartBeat
import org.hildan.krossbow.stomp.frame.FrameBody
import org.hildan.krossbow.stomp.frame.StompFrame
import org.hildan.krossbow.stomp.headers.AckMode
import org.hildan.krossbow.stomp.headers.StompSendHeaders
import org.hildan.krossbow.stomp.headers.StompSubscribeHeaders
import org.hildan.krossbow.stomp.instrumentation.KrossbowInstrumentation
import org.hildan.krossbow.stomp.sendBinary
import org.hildan.krossbow.stomp.sendText
import org.hildan.krossbow.websocket.WebSocketClient
import org.hildan.krossbow.websocket.WebSocketFrame
import org.hildan.krossbow.websocket.builtin.builtIn

val QUEUE: String = System.getenv("STOMP_QUEUE")
val TIMEOUT = 30.seconds
val BEAT = 2.seconds
const val ESCAPED = "colon: backslash\\ newline\n return\r."

/** Records every frame, because a session shows neither CONNECTED nor the RECEIPT of DISCONNECT. */
object Frames : KrossbowInstrumentation {
    val received: MutableList<StompFrame> = CopyOnWriteArrayList()

    override suspend fun onFrameDecoded(originalFrame: WebSocketFrame, decodedFrame: StompFrame) {
        received.add(decodedFrame)
    }
}

class Story(val session: StompSession, val messages: ReceiveChannel<StompFrame.Message>) {
    suspend fun play() {
        checkNotNull(session.sendText(QUEUE, "héllo"))
        session.nack(receive("héllo".encodeToByteString()).headers.ack!!)
        equal(take("héllo").headers["redelivered"], "true")
        ok("send", "receipt", "nack", "ack")

        session.abort(sendInTransaction("aborted"))
        session.commit(sendInTransaction("committed"))
        take("committed")
        ok("transaction")

        val bytes = ByteString(ByteArray(256) { index -> index.toByte() })
        session.sendBinary(QUEUE, bytes)
        session.ack(receive(bytes).headers.ack!!)
        ok("binary")

        session.send(StompSendHeaders(QUEUE) { this["note"] = ESCAPED }, FrameBody.Text("escapes"))
        equal(take("escapes").headers["note"], ESCAPED)
        ok("escapes")

        delay(BEAT * 3.5)
        session.sendText(QUEUE, "still here")
        take("still here")
        ok("heart-beat")

        disconnect()
        ok("disconnect")
    }

    suspend fun disconnect() {
        Frames.received.clear()
        try {
            session.disconnect()
        } catch (error: IOException) {
            // After the RECEIPT, the JDK can answer the server's Close before Krossbow sends its own.
            equal(error.message, "Output closed")
        }
        check(Frames.received.any { frame -> frame is StompFrame.Receipt })
    }

    /** Begins a transaction, and sends its name in it. Returns that name. */
    suspend fun sendInTransaction(name: String): String {
        session.begin(name)
        session.send(StompSendHeaders(QUEUE) { transaction = name }, FrameBody.Text(name))
        return name
    }

    suspend fun receive(body: ByteString): StompFrame.Message {
        val message = withTimeout(TIMEOUT) { messages.receive() }
        equal(message.body?.bytes, body)
        return message
    }

    /** Receives a message and acknowledges it. */
    suspend fun take(text: String): StompFrame.Message {
        val message = receive(text.encodeToByteString())
        session.ack(message.headers.ack!!)
        return message
    }
}

fun equal(found: Any?, expected: Any?): Unit = check(found == expected) { "$found instead of $expected" }

fun ok(vararg features: String): Unit = features.forEach { feature -> println("ok $feature") }

suspend fun connect(): Story {
    val client = StompClient(WebSocketClient.builtIn()) {
        autoReceipt = true
        receiptTimeout = TIMEOUT
        disconnectTimeout = TIMEOUT
        heartBeat = HeartBeat(BEAT, BEAT)
        instrumentation = Frames
    }
    val url = "ws://127.0.0.1:${System.getenv("STOMP_PORT")}/ws"
    val session = client.connect(url, login = "guest", passcode = "guest", host = "/")
    val agreed = (Frames.received.first() as StompFrame.Connected).headers
    equal(agreed.version, System.getenv("STOMP_VERSION"))
    equal(agreed.heartBeat, HeartBeat(BEAT, BEAT))
    ok("connect")
    val messages = session.subscribe(StompSubscribeHeaders(QUEUE) { ack = AckMode.CLIENT_INDIVIDUAL })
    ok("subscribe")
    return Story(session, messages.produceIn(CoroutineScope(SupervisorJob())))
}

fun main() {
    val jar = StompClient::class.java.protectionDomain.codeSource.location.path
    println("peer Krossbow " + jar.substringAfterLast('-').removeSuffix(".jar"))
    // The client's threads would keep the process alive.
    try {
        runBlocking { connect().play() }
        exitProcess(0)
    } catch (error: Exception) {
        error.printStackTrace()
        exitProcess(1)
    }
}
