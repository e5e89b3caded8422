// A Spring STOMP application on an embedded Tomcat, at /ws and (with SockJS) at /sockjs.
//
// System properties: `port`, and `relay`, the STOMP port of a broker that replaces the simple broker.

import java.util.Arrays;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.websocket.server.WsSci;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.EventListener;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageChannel;
import org.springframework.messaging.handler.annotation.MessageMapping;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.simp.SimpMessageHeaderAccessor;
import org.springframework.messaging.simp.annotation.SendToUser;
import org.springframework.messaging.simp.annotation.SubscribeMapping;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.config.ChannelRegistration;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.messaging.support.ChannelInterceptorAdapter;
import org.springframework.stereotype.Controller;
import org.springframework.web.context.support.AnnotationConfigWebApplicationContext;
import org.springframework.web.servlet.DispatcherServlet;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurationSupport;

@Configuration
public class Application extends WebSocketMessageBrokerConfigurationSupport {
    public static void main(String[] arguments) throws Exception {
        serve(Application.class, Handlers.class);
    }

    static void serve(Class<?>... components) throws Exception {
        AnnotationConfigWebApplicationContext beans = new AnnotationConfigWebApplicationContext();
        beans.register(components);

        Tomcat tomcat = new Tomcat();
        tomcat.setBaseDir(System.getProperty("java.io.tmpdir"));
        tomcat.getConnector().setPort(Integer.getInteger("port"));
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        tomcat.addContext("", null).addServletContainerInitializer(new WsSci(), null);
        org.apache.catalina.Wrapper servlet = tomcat.addServlet("", "app", new DispatcherServlet(beans));
        servlet.addMapping("/");
        servlet.setAsyncSupported(true);
        servlet.setLoadOnStartup(0);
        tomcat.start();
        System.out.println("server started");
        tomcat.getServer().await();
    }

    @EventListener
    public void report(BrokerAvailabilityEvent event) {
        System.out.println("broker available: " + event.isBrokerAvailable());
    }

    @Override
    protected void registerStompEndpoints(StompEndpointRegistry registry) {
        registry.addEndpoint("/ws");
        registry.addEndpoint("/sockjs").withSockJS();
    }

    @Override
    protected void configureMessageBroker(MessageBrokerRegistry registry) {
        // A client must not mistake the last two for /topic and /user.
        registry.setApplicationDestinationPrefixes("/app", "/topics", "/users");
        Integer relay = Integer.getInteger("relay");
        if (relay == null) {
            registry.enableSimpleBroker("/queue/", "/topic/", "/news/");
        } else {
            registry.enableStompBrokerRelay("/queue/", "/topic/").setRelayPort(relay).setVirtualHost("/");
        }
    }

    // Spring's default thread pools reorder the frames of a session, so that a SEND can overtake a
    // SUBSCRIBE. One thread for each direction keeps the order, and the results repeatable.
    @Override
    protected void configureClientInboundChannel(ChannelRegistration channel) {
        channel.interceptors(new AccessControl()).taskExecutor().corePoolSize(1);
    }

    @Override
    protected void configureClientOutboundChannel(ChannelRegistration channel) {
        channel.taskExecutor().corePoolSize(1);
    }

    /** Refuses a frame by throwing from an interceptor, as Spring Security does. */
    static class AccessControl extends ChannelInterceptorAdapter {
        @Override
        public Message<?> preSend(Message<?> message, MessageChannel channel) {
            String destination = SimpMessageHeaderAccessor.getDestination(message.getHeaders());
            if (destination != null && destination.contains("secret")) {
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
    }
}
