// Spring's WebSocketStompClient, on Tomcat's WebSocket client.

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;

import org.springframework.messaging.simp.stomp.StompHeaders;
import org.springframework.messaging.simp.stomp.StompSession;
import org.springframework.messaging.simp.stomp.StompSessionHandlerAdapter;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;
import org.springframework.web.socket.client.standard.StandardWebSocketClient;
import org.springframework.web.socket.messaging.WebSocketStompClient;

public class SpringStory extends StompSessionHandlerAdapter {
    static final String QUEUE = System.getenv("STOMP_QUEUE");
    static final byte[] TEXT = "h\u00e9llo".getBytes(UTF_8);
    static final byte[] BINARY = {0, -1, -2, '\n', 0};
    static final String ESCAPED = "colon: backslash\\ newline\n.";
    static final int TIMEOUT = 120;

    record Delivery(StompHeaders headers, byte[] body) {}

    final BlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();
    final CompletableFuture<StompHeaders> connected = new CompletableFuture<>();
    StompSession session;

    public static void main(String[] arguments) {
        // The client's threads would keep the process alive.
        try {
            new SpringStory().play();
            System.exit(0);
        } catch (Exception | AssertionError error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    void play() throws Exception {
        String version = WebSocketStompClient.class.getPackage().getImplementationVersion();
        System.out.println("peer Spring WebSocketStompClient " + version);
        var client = new WebSocketStompClient(new StandardWebSocketClient());
        client.setTaskScheduler(new SimpleAsyncTaskScheduler());
        client.setDefaultHeartbeat(new long[] {2000, 2000});
        var login = new StompHeaders();
        login.setLogin("guest");
        login.setPasscode("guest");
        var url = java.net.URI.create("ws://127.0.0.1:" + System.getenv("STOMP_PORT") + "/ws");
        session = client.connectAsync(url, null, login, this).get(TIMEOUT, SECONDS);
        session.setAutoReceipt(true);
        var agreed = connected.get(TIMEOUT, SECONDS);
        require(System.getenv("STOMP_VERSION").equals(agreed.getFirst("version")), agreed);
        ok("connect");

        var headers = new StompHeaders();
        headers.setDestination(QUEUE);
        headers.setAck("client-individual");
        confirm(session.subscribe(headers, this));
        ok("subscribe", "receipt");

        settle(roundTrip(TEXT, "text/plain"), false);
        settle(receive(TEXT), true);
        ok("send", "escapes", "nack", "ack");
        settle(roundTrip(BINARY, "application/octet-stream"), true);
        ok("binary");

        require(agreed.isHeartbeatEnabled(), agreed);
        Thread.sleep(7000);
        settle(roundTrip(TEXT, "text/plain"), true);
        ok("heart-beat");

        session.disconnect();
        System.out.println("not transaction: StompSession has no transactions");
        System.out.println("not disconnect: StompSession does not wait for the RECEIPT of DISCONNECT");
    }

    StompHeaders roundTrip(byte[] body, String contentType) throws Exception {
        var headers = new StompHeaders();
        headers.setDestination(QUEUE);
        headers.set("content-type", contentType);
        headers.set("note", ESCAPED);
        confirm(session.send(headers, body));
        return receive(body);
    }

    StompHeaders receive(byte[] body) throws Exception {
        var delivery = deliveries.poll(TIMEOUT, SECONDS);
        require(delivery != null && Arrays.equals(delivery.body, body), delivery);
        require(ESCAPED.equals(delivery.headers.getFirst("note")), delivery);
        return delivery.headers;
    }

    /** Passes `message-id` and not `ack`, as Spring's documentation tells applications to. */
    void settle(StompHeaders message, boolean isConsumed) throws Exception {
        confirm(session.acknowledge(message.getMessageId(), isConsumed));
    }

    static void confirm(StompSession.Receiptable request) throws Exception {
        var receipt = new CompletableFuture<Void>();
        request.addReceiptTask(() -> receipt.complete(null));
        receipt.get(TIMEOUT, SECONDS);
    }

    static void require(boolean holds, Object evidence) {
        if (!holds) {
            throw new AssertionError("unexpected: " + evidence);
        }
    }

    static void ok(String... features) {
        for (var feature : features) {
            System.out.println("ok " + feature);
        }
    }

    @Override
    public void afterConnected(StompSession session, StompHeaders headers) {
        connected.complete(headers);
    }

    @Override
    public Type getPayloadType(StompHeaders headers) {
        return byte[].class;
    }

    @Override
    public void handleFrame(StompHeaders headers, Object body) {
        deliveries.add(new Delivery(headers, (byte[]) body));
    }

    @Override
    public void handleTransportError(StompSession session, Throwable error) {
        error.printStackTrace();
    }
}
