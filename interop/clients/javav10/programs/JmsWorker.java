import jakarta.jms.JMSException;
import jakarta.jms.Session;
import java.util.stream.Collectors;
import org.apache.qpid.jms.JmsConnectionFactory;

/** JmsWorker NAME SECONDS: an application that knows nothing of sessions or failures; interop/faults/witness explains its output. */
final class JmsWorker {
    private static volatile boolean finished;

    private JmsWorker() {}

    public static void main(String[] args) throws Exception {
        var name = args[0];
        int millis = 1000 * Integer.parseInt(args[1]);
        var addresses = Broker.addresses().stream().map(url -> "amqp://" + url.getHost() + ":" + url.getPort()).collect(Collectors.joining(","));
        var connection = new JmsConnectionFactory("guest", "guest", "failover:(" + addresses + ")?jms.clientID=" + name
            + "&failover.nested.amqp.idleTimeout=" + 2 * millis + "&failover.nested.transport.connectTimeout=" + millis).createConnection();
        var in = connection.createSession(false, Session.CLIENT_ACKNOWLEDGE);
        in.createConsumer(in.createQueue(name + ".in")).setMessageListener(message -> {
            try {
                var body = message.getBody(String.class);
                if (body.equals("finish")) {
                    message.acknowledge();
                    finished = true;
                } else {
                    System.out.println("held " + body + (message.getJMSRedelivered() ? " again" : ""));
                }
            } catch (JMSException e) {
                e.printStackTrace();
            }
        });
        connection.start();
        var out = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        var producer = out.createProducer(out.createQueue(name + ".out"));
        int confirmed = 0;
        for (; !finished; Thread.sleep(50)) {
            var message = out.createBytesMessage();
            message.writeBytes(Broker.bytes(confirmed + 1));
            producer.send(message);
            confirmed++;
        }
        System.out.println("confirmed " + confirmed);
    }
}
