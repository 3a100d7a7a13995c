import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import java.net.URI;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Collectors;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * JmsFailover COUNT: sends and receives numbered messages while a node dies, or a whole cluster. Qpid JMS connects to the next address, opens its
 * links again, and sends again what had no outcome, under the same message-id. A policy of the broker's gives its client id a session, which knows
 * those. The application has an URL and does nothing.
 */
final class JmsFailover {
    private static final int SENDERS = 4;

    private JmsFailover() {}

    public static void main(String[] args) throws Exception {
        int count = Integer.parseInt(args[0]);
        var addresses = Broker.addresses().stream().map(url -> "amqp://" + url.getHost() + ":" + url.getPort()).collect(Collectors.joining(","));
        var factory = new JmsConnectionFactory("guest", "guest", "failover:(" + addresses + ")?jms.clientID=" + System.getenv("AMQP_SESSION")
            + "&failover.reconnectDelay=100&failover.maxReconnectDelay=500&jms.prefetchPolicy.all=20");
        var connection = (JmsConnection) factory.createConnection();
        connection.addConnectionListener(new JmsEvents() {
            @Override
            public void onConnectionRestored(URI remote) {
                System.out.println("reconnected");
            }
        });
        var all = new CountDownLatch(2 * count); // received and confirmed
        consume(connection, all);
        connection.start();
        for (int i = 1; i <= SENDERS; i++) {
            int first = i;
            var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            new Thread(() -> publish(session, first, count, all)).start();
        }
        all.await();
        System.out.println("done");
    }

    private static void consume(Connection connection, CountDownLatch all) throws JMSException {
        Set<String> received = ConcurrentHashMap.newKeySet();
        var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        session.createConsumer(session.createQueue("failover.q")).setMessageListener(message -> {
            try {
                var n = message.getBody(String.class);
                System.out.println("received " + n + (message.getJMSRedelivered() ? " again" : ""));
                if (received.add(n)) {
                    all.countDown();
                }
            } catch (JMSException e) {
                throw new IllegalStateException(e);
            }
        });
    }

    /** Sends every SENDERS-th number from the first on, one after the other. */
    private static void publish(Session session, int first, int count, CountDownLatch all) {
        try {
            var producer = session.createProducer(session.createQueue("failover.q"));
            for (int n = first; n <= count; n += SENDERS) {
                producer.send(session.createTextMessage(Integer.toString(n)));
                System.out.println("confirmed " + n);
                all.countDown();
            }
        } catch (JMSException e) {
            e.printStackTrace();
        }
    }
}
