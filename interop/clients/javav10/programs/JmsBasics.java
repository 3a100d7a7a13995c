import jakarta.jms.BytesMessage;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.message.JmsMessage;

/** One conversation through every part of the protocol; the package programs says what each line shows. */
final class JmsBasics {
    private static final int INDIVIDUAL_ACKNOWLEDGE = 101;
    private static final int REJECTED = 2;
    private static final int RELEASED = 3;
    private static final int FAILED = 4;

    private final Session session;
    private final MessageProducer producer;
    private final MessageConsumer consumer;

    private JmsBasics(Session session) throws JMSException {
        this.session = session;
        this.producer = to("basics.q");
        from("basics.dead").close();
        System.out.println("declared");
        this.consumer = from("basics.q");
    }

    public static void main(String[] args) throws Exception {
        var broker = Broker.addresses().get(0);
        var factory = new JmsConnectionFactory("guest", "guest", "amqp://" + broker.getAuthority().replaceFirst(".*@", "") + "?jms.prefetchPolicy.all=10");
        try (var connection = (JmsConnection) factory.createConnection()) {
            connection.start();
            var basics = new JmsBasics(connection.createSession(false, INDIVIDUAL_ACKNOWLEDGE));
            basics.publish();
            basics.consume();
            basics.properties();
            basics.large();
            basics.refusals(connection);
        }
        System.out.println("closed");
    }

    private MessageProducer to(String address) throws JMSException {
        return session.createProducer(session.createQueue(address));
    }

    private MessageConsumer from(String address) throws JMSException {
        return session.createConsumer(session.createQueue(address));
    }

    private BytesMessage message(byte[] body) throws JMSException {
        var message = session.createBytesMessage();
        message.writeBytes(body);
        return message;
    }

    private void publish() throws JMSException {
        int accepted = 0;
        for (int n = 1; n <= 100; n++, accepted++) {
            producer.send(message(Broker.bytes(n))); // throws where it is not accepted
        }
        System.out.println("accepted: " + accepted + " of 100");
        try {
            to("/exchanges/amq.topic/zzz").send(message(Broker.bytes("lost")));
        } catch (JMSException e) {
            System.out.println("unrouted: " + (e.getMessage().toLowerCase().contains("released") ? "released" : e));
        }
    }

    private static void settle(Message message, int how) throws JMSException {
        message.setIntProperty("JMS_AMQP_ACK_TYPE", how);
        message.acknowledge();
    }

    private void consume() throws JMSException {
        List<Message> held = new ArrayList<>();
        while (held.size() < 10) {
            held.add(consumer.receive());
        }
        System.out.println("credit 10: " + held.size() + " in hand");
        var distinct = new HashSet<String>();
        for (int i = 0; i < 10; i++) {
            distinct.add(text(held.get(i)));
            if (i < 7) {
                held.get(i).acknowledge();
            }
        }
        settle(held.get(7), RELEASED);
        settle(held.get(8), FAILED);
        settle(held.get(9), REJECTED);
        List<String> again = new ArrayList<>();
        List<String> failed = new ArrayList<>();
        for (int n = 0; n < 92; n++) {
            var message = consumer.receive();
            if (!distinct.add(text(message))) {
                again.add(text(message));
                failed.add(Integer.toString(message.getIntProperty("JMSXDeliveryCount") - 1));
            }
            message.acknowledge();
        }
        System.out.println("drained: " + distinct.size() + " distinct, again: " + String.join(",", again) + " failed=" + String.join(",", failed));
        var letter = from("basics.dead").receive();
        letter.acknowledge();
        var death = new HashMap<String, Object>(); // its keys are symbols
        var deaths = (Object[]) ((JmsMessage) letter).getFacade().getTracingAnnotation("x-opt-deaths");
        ((Map<?, ?>) deaths[0]).forEach((key, value) -> death.put(key.toString(), value));
        System.out.println("dead: " + text(letter) + ", " + death.get("reason") + " from " + death.get("queue"));
    }

    private static String text(Message message) throws JMSException {
        return Broker.text(message.getBody(byte[].class));
    }

    private Message next() throws JMSException {
        var message = consumer.receive();
        message.acknowledge();
        return message;
    }

    private void properties() throws JMSException {
        var full = message(Broker.bytes("all"));
        full.setJMSType("news");
        full.setJMSReplyTo(session.createQueue("/queues/reply"));
        full.setJMSCorrelationID("corr");
        full.setStringProperty("JMSXGroupID", "team");
        full.setStringProperty("s", "text");
        full.setIntProperty("i", -7);
        full.setLongProperty("l", 1L << 40);
        full.setBooleanProperty("b", true);
        full.setDoubleProperty("d", 1.5);
        full.setObjectProperty("v", null);
        producer.send(full, DeliveryMode.PERSISTENT, 5, 0);
        show("properties", next());
        to("/queues/basics.over091").send(full, DeliveryMode.PERSISTENT, 5, 0);
        show("over 0-9-1", next());
    }

    private static void show(String title, Message m) throws JMSException {
        System.out.println(title + ": durable=" + (m.getJMSDeliveryMode() == DeliveryMode.PERSISTENT) + " priority=" + m.getJMSPriority()
            + " subject=" + m.getJMSType() + " reply=" + m.getJMSReplyTo() + " correlation=" + m.getJMSCorrelationID() + " group=" + m.getStringProperty("JMSXGroupID"));
        System.out.println("application: s=" + m.getStringProperty("s") + " i=" + m.getIntProperty("i") + " l=" + m.getLongProperty("l")
            + " b=" + m.getBooleanProperty("b") + " d=" + m.getDoubleProperty("d") + " v=" + m.getObjectProperty("v"));
    }

    private void large() throws JMSException {
        var large = Broker.large();
        producer.send(message(large));
        var body = next().getBody(byte[].class);
        System.out.println("large: " + body.length + " bytes, " + (Arrays.equals(body, large) ? "the same" : "changed"));
    }

    private void refusals(JmsConnection connection) throws Exception {
        var deleted = new CompletableFuture<Throwable>();
        connection.addConnectionListener(new JmsEvents() {
            @Override
            public void onConsumerClosed(MessageConsumer consumer, Throwable cause) {
                deleted.complete(cause);
            }
        });
        from("basics.gone");
        to("/queues/basics.delete").send(message(Broker.bytes("basics.gone")));
        System.out.println("deleted: " + condition(deleted.get()));
        try {
            from("/queues/basics.none");
        } catch (JMSException e) {
            System.out.println("missing: " + condition(e));
        }
    }

    /** The condition with which the broker ended a link. */
    private static String condition(Throwable failure) {
        var condition = Pattern.compile("condition = ([^\\]]+)").matcher(failure.toString());
        return condition.find() ? condition.group(1) : failure.toString();
    }
}
