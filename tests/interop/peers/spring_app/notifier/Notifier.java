// A Spring Boot application that notifies its visitors through a relay, set up as broker/README.md advises.
//
// Properties: `relay`, the STOMP port of the broker, and `destination`, the user destination.

package notifier;

import java.security.Principal;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.event.EventListener;
import org.springframework.http.server.ServerHttpRequest;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageChannel;
import org.springframework.messaging.simp.SimpMessageHeaderAccessor;
import org.springframework.messaging.simp.SimpMessageType;
import org.springframework.messaging.simp.SimpMessagingTemplate;
import org.springframework.messaging.simp.annotation.SubscribeMapping;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.config.ChannelRegistration;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.messaging.support.ChannelInterceptor;
import org.springframework.stereotype.Controller;
import org.springframework.web.socket.WebSocketHandler;
import org.springframework.web.socket.config.annotation.EnableWebSocketMessageBroker;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurer;
import org.springframework.web.socket.server.support.DefaultHandshakeHandler;

@SpringBootApplication
@EnableWebSocketMessageBroker
public class Notifier implements WebSocketMessageBrokerConfigurer {
    @Value("${relay}")
    int relay;

    @Value("${destination}")
    String destination;

    // Spring builds the template from this configuration, so it does not exist yet.
    @Autowired
    ObjectProvider<SimpMessagingTemplate> template;

    public static void main(String[] arguments) {
        SpringApplication.run(Notifier.class, arguments);
    }

    @Override
    public void configureMessageBroker(MessageBrokerRegistry registry) {
        registry.setPreservePublishOrder(true);
        registry.setApplicationDestinationPrefixes("/app");
        registry.enableStompBrokerRelay("/exchange", "/topic", "/queue")
            .setRelayHost("127.0.0.1").setRelayPort(relay)
            .setSystemLogin("app").setSystemPasscode("app-secret")
            .setClientLogin("web").setClientPasscode("web-secret")
            .setVirtualHost("/");
    }

    @Override
    public void registerStompEndpoints(StompEndpointRegistry registry) {
        registry.addEndpoint("/ws").setHandshakeHandler(new Login());
    }

    @Override
    public void configureClientInboundChannel(ChannelRegistration channel) {
        channel.interceptors(new AccessControl(), new Notifications());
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
    class AccessControl implements ChannelInterceptor {
        // The relay forwards every header, and others can select or configure the subscription's queue.
        static final List<String> HEADERS = List.of("id", "destination", "ack", "receipt");
        // Unlike List.of, this list can be asked for null, the destination of a CONNECT.
        final List<String> destinations = Arrays.asList("/user" + destination, "/topic/news", "/app/outage");

        @Override
        public Message<?> preSend(Message<?> message, MessageChannel channel) {
            SimpMessageHeaderAccessor frame = SimpMessageHeaderAccessor.wrap(message);
            boolean isAllowed = destinations.contains(frame.getDestination())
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
    class Notifications implements ChannelInterceptor {
        @Override
        public Message<?> preSend(Message<?> message, MessageChannel channel) {
            SimpMessageHeaderAccessor frame = SimpMessageHeaderAccessor.wrap(message);
            if (frame.getMessageType() != SimpMessageType.MESSAGE) {
                return message;
            }
            String user = frame.getUser().getName();
            template.getObject().convertAndSendToUser(user, destination, message.getPayload());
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
