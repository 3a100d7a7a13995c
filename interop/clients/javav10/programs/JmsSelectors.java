import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Subscriptions with selectors: what each of them gets, and what a queue says to one. */
final class JmsSelectors {
    private static final long PATIENCE_MILLIS = 60_000;

    private JmsSelectors() {}

    public static void main(String[] args) throws Exception {
        var broker = Broker.addresses().get(0).getAuthority().replaceFirst(".*@", "");
        try (var connection = new JmsConnectionFactory("guest", "guest", "amqp://" + broker + "?jms.clientID=shop").createConnection()) {
            connection.start();
            var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            var topic = session.createTopic("offers");
            var cheap = session.createConsumer(topic, "price < 10 AND JMSType = 'book'");
            var named = session.createDurableConsumer(topic, "red", "colour IN ('red', 'orange') OR JMSPriority > 7", false);
            var producer = session.createProducer(topic);
            for (int price = 8; price < 12; price++) {
                var message = session.createTextMessage("book for " + price);
                message.setJMSType("book");
                message.setIntProperty("price", price);
                message.setStringProperty("colour", price == 11 ? "red" : "blue");
                producer.setPriority(price == 8 ? 9 : 4);
                producer.send(message);
            }
            System.out.println("cheap: " + next(cheap) + ", " + next(cheap));
            System.out.println("red: " + next(named) + ", " + next(named));
            System.out.println("more: " + cheap.receiveNoWait() + ", " + named.receiveNoWait());
            try {
                session.createConsumer(session.createQueue("orders"), "price < 10");
                System.out.println("a queue takes a selector");
            } catch (JMSException refused) {
                System.out.println("a queue refuses one: " + refused.getMessage().contains("receive from a topic"));
            }
        }
    }

    private static String next(MessageConsumer consumer) throws JMSException {
        return ((TextMessage) consumer.receive(PATIENCE_MILLIS)).getText();
    }
}
