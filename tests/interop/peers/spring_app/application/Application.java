// A Spring Boot application with STOMP at /ws and (with SockJS) at /sockjs.
//
// Properties: `relay`, the STOMP port of a broker that replaces the simple broker; and `unsafe-order`, which
// selects a setting that the manual warns against.

package application;

import java.util.Arrays;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.event.EventListener;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageChannel;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.MessageMapping;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.simp.SimpMessageHeaderAccessor;
import org.springframework.messaging.simp.annotation.SendToUser;
import org.springframework.messaging.simp.annotation.SubscribeMapping;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.config.ChannelRegistration;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.messaging.support.ChannelInterceptor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.stereotype.Controller;
import org.springframework.web.socket.config.annotation.EnableWebSocketMessageBroker;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurer;

@SpringBootApplication
@EnableWebSocketMessageBroker
public class Application implements WebSocketMessageBrokerConfigurer {
    @Value("${relay:#{null}}")
    Integer relay;

    @Value("${unsafe-order:false}")
    boolean hasUnsafeOrder;

    public static void main(String[] arguments) {
        SpringApplication.run(Application.class, arguments);
    }

    @EventListener
    public void report(BrokerAvailabilityEvent event) {
        System.out.println("broker available: " + event.isBrokerAvailable());
    }

    @Override
    public void registerStompEndpoints(StompEndpointRegistry registry) {
        registry.addEndpoint("/ws");
        registry.addEndpoint("/sockjs").withSockJS();
        // Do not copy this. With it, a client whose CONNECT was refused can still send.
        registry.setPreserveReceiveOrder(hasUnsafeOrder);
    }

    @Override
    public void configureMessageBroker(MessageBrokerRegistry registry) {
        // One outbound thread would also keep the order, but a client that stops reading would block it.
        registry.setPreservePublishOrder(true);
        // A client must not mistake the last two for /topic and /user.
        registry.setApplicationDestinationPrefixes("/app", "/topics", "/users");
        if (relay == null) {
            registry.enableSimpleBroker("/queue/", "/topic/", "/news/");
        } else {
            registry.enableStompBrokerRelay("/queue/", "/topic/", "/amq/queue/")
                .setRelayPort(relay).setVirtualHost("/");
        }
    }

    // Spring's default thread pools reorder the frames of a session, so that a SEND can overtake a
    // SUBSCRIBE. A new ThreadPoolTaskExecutor has one thread, which keeps the order.
    @Override
    public void configureClientInboundChannel(ChannelRegistration channel) {
        channel.interceptors(new AccessControl()).executor(new ThreadPoolTaskExecutor());
    }

    /** Refuses a frame with `secret` as a header or in its destination, by throwing as Spring Security does. */
    static class AccessControl implements ChannelInterceptor {
        @Override
        public Message<?> preSend(Message<?> message, MessageChannel channel) {
            SimpMessageHeaderAccessor frame = SimpMessageHeaderAccessor.wrap(message);
            String destination = frame.getDestination();
            if (frame.containsNativeHeader("secret") || (destination != null && destination.contains("secret"))) {
                throw new SecurityException("Access is denied");
            }
            return message;
        }
    }

    @Controller
    public static class Handlers {
        @MessageMapping("/hello")
        @SendTo("/topic/greetings")
        public String greet(String name) {
            return "hello " + name;
        }

        @MessageMapping("/upper")
        @SendToUser("/queue/replies")
        public String replyToSender(String text) {
            return text.toUpperCase();
        }

        @MessageMapping("/bytes")
        @SendToUser("/queue/replies")
        public String listBytes(byte[] body) {
            return Arrays.toString(body);
        }

        /** Without a login, the session id takes the place of the name in /user/NAME/queue/a. */
        @SubscribeMapping("/session")
        public String sessionId(SimpMessageHeaderAccessor headers) {
            return headers.getSessionId();
        }

        @MessageMapping("/position")
        public void acceptWithoutReply(String position) {}

        @SubscribeMapping("/snapshot")
        public String replyToSubscribe() {
            return "all so far";
        }

        @SubscribeMapping("/portfolio")
        public String replyUnlessSilent(@Header("silent") boolean isSilent) {
            return isSilent ? null : "shares";
        }
    }
}
