import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.net.URI;
import java.util.concurrent.TimeoutException;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Qpid JMS with a plain URL, which does not reconnect. The process exits with its connection. */
public class JmsApp {
    static Session session;
    static MessageProducer producer;

    public static void main(String[] args) throws Exception {
        URI broker = URI.create(App.URL);
        String[] login = broker.getUserInfo().split(":");
        String url = "amqp://" + broker.getHost() + ":" + broker.getPort() + "?amqp.vhost=vhost:" + broker.getPath().substring(1);
        Connection connection = new JmsConnectionFactory(url).createConnection(login[0], login[1]);
        connection.setExceptionListener(JmsApp::exit);
        connection.start();
        session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        producer = session.createProducer(null);
        try {
            switch (args[0]) {
                case "publisher" -> App.eachRequest(JmsApp::publish);
                case "caller" -> runCaller();
                case "worker" -> session.createConsumer(session.createQueue("jobs")).setMessageListener(JmsApp::onJob);
                default -> session.createConsumer(session.createQueue("calls")).setMessageListener(JmsApp::onCall);
            }
        } catch (JMSException e) {
            exit(e);
        }
    }

    static void exit(JMSException e) {
        System.err.println(e);
        System.exit(1);
    }

    static String publish(String job) throws JMSException {
        producer.send(session.createQueue("jobs"), session.createTextMessage(job));
        return job;
    }

    static void onJob(Message job) {
        try {
            App.work(job.getBody(String.class));
        } catch (JMSException e) {
            exit(e);
        }
    }

    static void onCall(Message request) {
        try {
            Message reply = session.createTextMessage(request.getBody(String.class));
            reply.setJMSCorrelationID(request.getJMSCorrelationID());
            producer.send(request.getJMSReplyTo(), reply);
        } catch (JMSException e) {
            System.err.println(e); // the caller may have gone
        }
    }

    static void runCaller() throws JMSException {
        Queue replyTo = session.createTemporaryQueue();
        MessageConsumer replies = session.createConsumer(replyTo);
        App.eachRequest(number -> {
            Message request = session.createTextMessage(number);
            request.setJMSReplyTo(replyTo);
            request.setJMSCorrelationID(number);
            producer.send(session.createQueue("calls"), request);
            for (Message reply; (reply = replies.receive(1000 * App.CALL_SECONDS)) != null; ) {
                if (number.equals(reply.getJMSCorrelationID())) {
                    return reply.getBody(String.class);
                }
            }
            throw new TimeoutException();
        });
    }
}
