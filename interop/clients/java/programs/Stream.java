import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;
import com.rabbitmq.client.Delivery;

/** Stream OFFSET LAST: reads the stream "s" from an offset up to the message LAST. */
final class Stream {
    public static void main(String[] args) throws Exception {
        try (var connection = Broker.connect()) {
            var channel = connection.createChannel();
            var come = new LinkedBlockingQueue<Delivery>();
            channel.basicQos(10);
            channel.basicConsume("s", false, Map.of("x-stream-offset", args[0]), (tag, delivery) -> come.add(delivery), tag -> {});
            System.out.println("reading");
            for (var body = ""; !body.equals(args[1]); ) {
                var delivery = come.take();
                body = Broker.text(delivery.getBody());
                System.out.println(delivery.getProperties().getHeaders().get("x-stream-offset") + " " + body);
                channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
            }
        }
    }
}
