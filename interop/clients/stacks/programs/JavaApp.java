import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** RabbitMQ's Java client, which recovers its connection after five seconds. */
public class JavaApp {
    static Channel channel;

    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(App.URL);
        channel = factory.newConnection().createChannel();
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
