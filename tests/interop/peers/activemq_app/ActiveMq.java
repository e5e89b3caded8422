// ActiveMQ Classic with the topic policy, store and limits of the conf/activemq.xml that Apache ships with 6.2.8.
//
// Arguments: the address of each connector. System properties: `data`, the folder of the store. Without it, the
// broker has no store, policy or connector limits, as the benchmark needs.

import java.io.File;
import java.io.IOException;
import java.util.List;
import org.apache.activemq.broker.BrokerPlugin;
import org.apache.activemq.broker.BrokerPluginSupport;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.ProducerBrokerExchange;
import org.apache.activemq.broker.region.policy.ConstantPendingMessageLimitStrategy;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.Message;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

public class ActiveMq {
    static final String CONNECTOR_LIMITS = "?maximumConnections=1000&wireFormat.maxFrameSize=10485760";

    public static void main(String[] addresses) throws Exception {
        var broker = new BrokerService();
        broker.setUseJmx(false);
        String data = System.getProperty("data");
        if (data == null) {
            broker.setPersistent(false);
        } else {
            configure(broker, new File(data));
        }
        for (String address : addresses) {
            broker.addConnector(data == null ? address : address + CONNECTOR_LIMITS);
        }
        broker.start();
        System.out.println("server started");
        broker.waitUntilStopped();
    }

    /** Denies sending to `secret` as the authorization plugin does, which would need a login from every client. */
    static class AccessControl extends BrokerPluginSupport {
        @Override
        public void send(ProducerBrokerExchange exchange, Message message) throws Exception {
            if (message.getDestination().getPhysicalName().equals("secret")) {
                throw new SecurityException("User guest is not authorized to write to: " + message.getDestination());
            }
            super.send(exchange, message);
        }
    }

    static void configure(BrokerService broker, File data) throws IOException {
        broker.setPlugins(new BrokerPlugin[] {new AccessControl()});

        var limit = new ConstantPendingMessageLimitStrategy();
        limit.setLimit(1000);
        var topics = new PolicyEntry();
        topics.setTopic(">");
        topics.setPendingMessageLimitStrategy(limit);
        var policies = new PolicyMap();
        policies.setPolicyEntries(List.of(topics));
        broker.setDestinationPolicy(policies);

        broker.setDataDirectoryFile(data);
        var store = new KahaDBPersistenceAdapter();
        store.setDirectory(new File(data, "kahadb"));
        broker.setPersistenceAdapter(store);

        var usage = broker.getSystemUsage();
        usage.getMemoryUsage().setPercentOfJvmHeap(70);
        usage.getStoreUsage().setLimit(100L << 30);
        usage.getTempUsage().setLimit(50L << 30);
    }
}
