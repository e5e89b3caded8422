// An embedded Artemis with the login guest/guest. Argument: the URL of its broker.xml.

import org.apache.activemq.artemis.core.config.impl.SecurityConfiguration;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;
import org.apache.activemq.artemis.spi.core.security.jaas.InVMLoginModule;

public class Artemis {
    public static void main(String[] arguments) throws Exception {
        var users = new SecurityConfiguration();
        users.addUser("guest", "guest");
        users.addRole("guest", "amq");
        var broker = new EmbeddedActiveMQ()
            .setConfigResourcePath(arguments[0])
            .setSecurityManager(new ActiveMQJAASSecurityManager(InVMLoginModule.class.getName(), users));
        broker.start();
        // Artemis only logs that it could not start.
        if (!broker.getActiveMQServer().isActive()) {
            System.exit(1);
        }
        System.out.println("server started");
        Thread.currentThread().join();
    }
}
