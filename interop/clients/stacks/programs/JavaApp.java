import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** RabbitMQ's Java client, which recovers its connection after five seconds. */
public class JavaApp {
    static Channel channel;
    static volatile boolean recovering;

    static class RecoveryWatcher implements RecoveryListener {
        @Override
        public void handleRecoveryStarted(Recoverable connection) {
            recovering = true;
        }

        @Override
        public void handleRecovery(Recoverable connection) {
            recovering = false;
        }
    }

    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(App.URL);
        Connection connection = factory.newConnection();
        ((Recoverable) connection).addRecoveryListener(new RecoveryWatcher());
        channel = connection.createChannel();
        channel.queueDeclare("jobs", true, false, false, null);
        channel.queueDeclare("calls", true, false, false, null);
        channel.basicQos(10);
        switch (args[0]) {
            case "publisher" -> App.eachRequest(JavaApp::publish);
            case "caller" -> App.eachRequest(JavaApp::call);
            case "worker" -> channel.basicConsume("jobs", false, JavaApp::onJob, tag -> {});
            default -> channel.basicConsume("calls", false, JavaApp::onCall, tag -> {});
        }
    }

    static String publish(String job) throws IOException {
        channel.basicPublish("", "jobs", MessageProperties.PERSISTENT_TEXT_PLAIN, job.getBytes());
        return job;
    }

    static void onJob(String tag, Delivery job) throws IOException {
        App.work(new String(job.getBody()));
        channel.basicAck(job.getEnvelope().getDeliveryTag(), false);
    }

    static void onCall(String tag, Delivery request) throws IOException {
        var properties = new AMQP.BasicProperties.Builder().correlationId(request.getProperties().getCorrelationId()).build();
        channel.basicPublish("", request.getProperties().getReplyTo(), properties, request.getBody());
        channel.basicAck(request.getEnvelope().getDeliveryTag(), false);
    }

    /** Each call has a reply queue of its own. */
    static String call(String number) throws Exception {
        // The library would recover this call's consumer after its queue has ended, and the error would close the channel.
        if (recovering) {
            throw new IOException("the connection is being recovered");
        }
        String queue = channel.queueDeclare().getQueue();
        var properties = new AMQP.BasicProperties.Builder().correlationId(number).replyTo(queue).build();
        channel.basicPublish("", "calls", properties, number.getBytes());
        var reply = new CompletableFuture<String>();
        String consumer = channel.basicConsume(queue, true, (tag, m) -> reply.complete(new String(m.getBody())), tag -> {});
        String result = reply.get(App.CALL_SECONDS, TimeUnit.SECONDS);
        channel.basicCancel(consumer);
        return result;
    }
}
