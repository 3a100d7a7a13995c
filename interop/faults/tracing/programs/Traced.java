import com.rabbitmq.client.ConnectionFactory;
import java.util.concurrent.CountDownLatch;

/** One message there and back; the agent that it runs with makes the spans. */
public class Traced {
    public static void main(String[] args) throws Exception {
        var factory = new ConnectionFactory();
        factory.setUri(args[0].replaceFirst("/$", "")); // which would name a vhost without a name
        var queue = args[1];
        try (var connection = factory.newConnection(); var channel = connection.createChannel()) {
            channel.queueDeclare(queue, true, false, false, null);
            channel.confirmSelect();
            channel.basicPublish("", queue, null, "one".getBytes());
            channel.waitForConfirmsOrDie(60_000);
            var taken = new CountDownLatch(1);
            channel.basicConsume(queue, false, (tag, message) -> {
                channel.basicAck(message.getEnvelope().getDeliveryTag(), false);
                taken.countDown();
            }, tag -> {});
            taken.await();
        }
    }
}
