import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Two consumers share the queue "grouped", whose messages have a JMSXGroupID. */
final class JmsGroups {
    private static final int WAIT_MILLIS = 60_000;

    private JmsGroups() {}

    public static void main(String[] args) throws Exception {
        var broker = Broker.addresses().get(0).getAuthority().replaceFirst(".*@", "");
        var factory = new JmsConnectionFactory("guest", "guest", "amqp://" + broker + "?jms.prefetchPolicy.all=0");
        try (var connection = factory.createConnection()) {
            connection.start();
            var left = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
            var right = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
            var queue = left.createQueue("grouped");
            var producer = left.createProducer(queue);
            for (var text : List.of("a1", "a2", "b1")) {
                var message = left.createTextMessage(text);
                message.setStringProperty("JMSXGroupID", text.substring(0, 1));
                producer.send(message);
            }
            var held = receive(left.createConsumer(queue));
            var other = right.createConsumer(queue);
            receive(other);
            System.out.println("blocked: " + other.receiveNoWait());
            held.acknowledge();
            receive(other);
        }
    }

    private static Message receive(MessageConsumer consumer) throws JMSException {
        var message = consumer.receive(WAIT_MILLIS);
        System.out.println(message.getBody(String.class) + " of " + message.getStringProperty("JMSXGroupID"));
        return message;
    }
}
