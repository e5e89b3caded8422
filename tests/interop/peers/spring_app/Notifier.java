// A Spring application that notifies its visitors through a relay, set up as docs/broker.md advises.
//
// System properties: `port`; `relay`, the STOMP port of the broker; and `destination`, the user destination.

import java.security.Principal;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.EventListener;
import org.springframework.http.server.ServerHttpRequest;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageChannel;
import org.springframework.messaging.simp.SimpMessageHeaderAccessor;
import org.springframework.messaging.simp.SimpMessageType;
import org.springframework.messaging.simp.annotation.SubscribeMapping;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.config.ChannelRegistration;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.messaging.support.ChannelInterceptorAdapter;
import org.springframework.stereotype.Controller;
import org.springframework.web.socket.WebSocketHandler;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurationSupport;
import org.springframework.web.socket.server.support.DefaultHandshakeHandler;

@Configuration
public class Notifier extends WebSocketMessageBrokerConfigurationSupport {
    static final String DESTINATION = System.getProperty("destination");

    public static void main(String[] arguments) throws Exception {
        Application.serve(Notifier.class, Handlers.class);
    }

    @Override
    protected void configureMessageBroker(MessageBrokerRegistry registry) {
        registry.setApplicationDestinationPrefixes("/app");
        registry.enableStompBrokerRelay("/exchange", "/topic", "/queue")
            .setRelayHost("127.0.0.1").setRelayPort(Integer.getInteger("relay"))
            .setSystemLogin("app").setSystemPasscode("app-secret")
            .setClientLogin("web").setClientPasscode("web-secret")
            .setVirtualHost("/");
    }

    @Override
    protected void registerStompEndpoints(StompEndpointRegistry registry) {
        registry.addEndpoint("/ws").setHandshakeHandler(new Login());
    }

    @Override
    protected void configureClientInboundChannel(ChannelRegistration channel) {
        // One thread keeps the frames of a visitor in order.
        channel.interceptors(new AccessControl(), new Notifications()).taskExecutor().corePoolSize(1);
    }

    /** Makes each visitor a new user. */
    static class Login extends DefaultHandshakeHandler {
        @Override
        protected Principal determineUser(
                ServerHttpRequest request, WebSocketHandler handler, Map<String, Object> attributes) {
            String name = UUID.randomUUID().toString();
            return () -> name;
        }
    }

    /** Restricts SUBSCRIBE. The broker cannot, because all visitors share one login there. */
    static class AccessControl extends ChannelInterceptorAdapter {
        static final List<String> DESTINATIONS = Arrays.asList("/user" + DESTINATION, "/topic/news", "/app/outage");
        // The relay forwards every header, and others can select or configure the subscription's queue.
        static final List<String> HEADERS = Arrays.asList("id", "destination", "ack", "receipt");

        @Override
        public Message<?> preSend(Message<?> message, MessageChannel channel) {
            SimpMessageHeaderAccessor frame = SimpMessageHeaderAccessor.wrap(message);
            boolean isAllowed = DESTINATIONS.contains(frame.getDestination())
                && HEADERS.containsAll(frame.toNativeHeaderMap().keySet());
            if (frame.getMessageType() == SimpMessageType.SUBSCRIBE && !isAllowed) {
                throw new SecurityException("Access is denied");
            }
            return message;
        }
    }

    /**
     * Answers each SEND with a notification through the system session. Unlike a controller, it hides the SEND
     * from the relay, which would sometimes refuse it because that notification has just caused an outage.
     */
    class Notifications extends ChannelInterceptorAdapter {
        @Override
        public Message<?> preSend(Message<?> message, MessageChannel channel) {
            SimpMessageHeaderAccessor frame = SimpMessageHeaderAccessor.wrap(message);
            if (frame.getMessageType() != SimpMessageType.MESSAGE) {
                return message;
            }
            String user = frame.getUser().getName();
            brokerMessagingTemplate().convertAndSendToUser(user, DESTINATION, message.getPayload());
            return null;
        }
    }

    @Controller
    public static class Handlers {
        private final CompletableFuture<String> outage = new CompletableFuture<>();

        /** Replies without the broker, so that a visitor needs no timeout to detect a lost notification. */
        @SubscribeMapping("/outage")
        public CompletableFuture<String> awaitOutage() {
            return outage;
        }

        @EventListener
        public void report(BrokerAvailabilityEvent event) {
            System.out.println("broker available: " + event.isBrokerAvailable());
            if (!event.isBrokerAvailable()) {
                outage.complete("the system session ended");
            }
        }
    }
}
