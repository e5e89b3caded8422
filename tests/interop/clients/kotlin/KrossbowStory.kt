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
import org.hildan.krossbow.stomp.StompErrorFrameReceived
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

val URL = "ws://127.0.0.1:${System.getenv("STOMP_PORT")}/ws"
val QUEUE: String = System.getenv("STOMP_QUEUE")
val TIMEOUT = 120.seconds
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
            // On a busy machine, the broker's Close can still come first. See `checkRefusals`.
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

/**
 * If the broker's Close follows its ERROR at once, the JDK answers it, and Krossbow reports "Output closed" instead of
 * the ERROR in about half of the sessions. A busy machine can still cause that now and then.
 */
suspend fun checkRefusals() {
    val client = StompClient(WebSocketClient.builtIn()) { connectionTimeout = TIMEOUT }
    val invalid = mapOf("accept-version" to "9.9")
    val errors = List(50) { runCatching { client.connect(URL, customStompConnectHeaders = invalid) }.exceptionOrNull() }
    val hidden = errors.filter { error -> error?.cause !is StompErrorFrameReceived }
    check(hidden.size < 10) { "${hidden.size} of 50 refusals were hidden: ${hidden.first()?.cause}" }
}

suspend fun connect(): Story {
    val client = StompClient(WebSocketClient.builtIn()) {
        autoReceipt = true
        receiptTimeout = TIMEOUT
        disconnectTimeout = TIMEOUT
        heartBeat = HeartBeat(BEAT, BEAT)
        instrumentation = Frames
    }
    val session = client.connect(URL, login = "guest", passcode = "guest", host = "/")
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
        runBlocking {
            connect().play()
            checkRefusals()
        }
        exitProcess(0)
    } catch (error: Exception) {
        error.printStackTrace()
        exitProcess(1)
    }
}
