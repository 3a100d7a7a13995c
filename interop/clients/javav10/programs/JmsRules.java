import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Browsers, noLocal, temporary topics and client ids. */
final class JmsRules {
    private static final int MESSAGES = 1500; // more than a browser's prefetch

    private JmsRules() {}

    public static void main(String[] args) throws Exception {
        try (var own = connect("own"); var other = connect("other")) {
            browse(session(own));
            noLocal(session(own), session(other));
            temporaryTopic(session(other));
            try (var duplicate = connect("own")) {
                System.out.println("duplicate id: accepted");
            } catch (InvalidClientIDException e) {
                System.out.println("duplicate id: refused");
            }
        }
        connect("own").close();
        System.out.println("after close: accepted");
    }

    private static Connection connect(String id) throws JMSException {
        var broker = Broker.addresses().get(0).getAuthority().replaceFirst(".*@", "");
        var connection = new JmsConnectionFactory("guest", "guest", "amqp://" + broker).createConnection();
        try {
            connection.setClientID(id);
            connection.start();
        } catch (JMSException e) {
            connection.close();
            throw e;
        }
        return connection;
    }

    private static Session session(Connection connection) throws JMSException {
        return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    private static void browse(Session session) throws JMSException {
        var queue = session.createQueue("browsed");
        var producer = session.createProducer(queue);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT); // such a send does not wait for its outcome
        for (int n = 0; n < MESSAGES; n++) {
            var message = session.createTextMessage(Integer.toString(n));
            message.setIntProperty("n", n);
            producer.send(message);
        }
        System.out.println("browsed: " + inOrder(browsed(session, queue, null)) + ", " + inOrder(browsed(session, queue, null)));
        System.out.println("selected: " + texts(browsed(session, queue, "n = 7 OR n > 1497")));
        System.out.println("left: " + inOrder(received(session.createConsumer(queue))));
    }

    private static List<Message> browsed(Session session, Queue queue, String selector) throws JMSException {
        List<Message> messages = new ArrayList<>();
        for (var all = session.createBrowser(queue, selector).getEnumeration(); all.hasMoreElements();) {
            messages.add((Message) all.nextElement());
        }
        return messages;
    }

    private static List<Message> received(MessageConsumer consumer) throws JMSException {
        List<Message> messages = new ArrayList<>();
        for (var message = consumer.receiveNoWait(); message != null; message = consumer.receiveNoWait()) {
            messages.add(message);
        }
        return messages;
    }

    /** Counts the messages that are in their place and were never delivered before. */
    private static int inOrder(List<Message> messages) throws JMSException {
        int count = 0;
        for (int n = 0; n < messages.size(); n++) {
            if (messages.get(n).getIntProperty("n") == n && !messages.get(n).getJMSRedelivered()) {
                count++;
            }
        }
        return count;
    }

    private static List<String> texts(List<Message> messages) throws JMSException {
        List<String> texts = new ArrayList<>();
        for (var message : messages) {
            texts.add(message.getBody(String.class));
        }
        return texts;
    }

    private static void noLocal(Session own, Session other) throws JMSException {
        var topic = own.createTopic("chat");
        var plain = own.createConsumer(topic, null, true);
        own.createDurableConsumer(topic, "kept", null, true).close();
        own.createProducer(topic).send(own.createTextMessage("own"));
        other.createProducer(null).send(topic, other.createTextMessage("other"));
        var durable = own.createDurableConsumer(topic, "kept", null, true);
        System.out.println("noLocal: " + texts(received(plain)) + ", durable " + texts(received(durable)));
        durable.close();
        own.unsubscribe("kept");
    }

    private static void temporaryTopic(Session other) throws JMSException {
        var producer = other.createProducer(null);
        var owner = connect("temporary");
        var session = session(owner);
        var topic = session.createTemporaryTopic();
        var first = session.createConsumer(topic);
        var second = session.createConsumer(topic);
        session.createProducer(topic).send(session.createTextMessage("a"));
        producer.send(topic, other.createTextMessage("b"));
        System.out.println("temporary topic: " + texts(received(first)) + ", " + texts(received(second)));
        var name = topic.getTopicName();
        owner.close();
        try {
            other.createProducer(other.createTopic(name));
            System.out.println("it outlives its connection");
        } catch (InvalidDestinationException e) {
            System.out.println("it ends with its connection");
        }
    }
}
