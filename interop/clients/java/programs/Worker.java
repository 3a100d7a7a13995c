import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.util.concurrent.Semaphore;

/** Worker NAME SECONDS: an application that knows nothing of sessions; interop/faults/witness explains its output. */
final class Worker implements RecoveryListener {
    private final Semaphore recovered = new Semaphore(0);
    private volatile boolean finished;

    public static void main(String[] args) throws Exception {
        new Worker().run(args[0], Integer.parseInt(args[1]));
    }

    private void run(String name, int seconds) throws Exception {
        var factory = new ConnectionFactory();
        factory.setRequestedHeartbeat(seconds);
        factory.setConnectionTimeout(1000 * seconds);
        var connection = factory.newConnection(Broker.addresses(), name);
        ((Recoverable) connection).addRecoveryListener(this);
        var channel = connection.createChannel();
        channel.confirmSelect();
        channel.basicConsume(name + ".in", false, (tag, delivery) -> {
            var body = Broker.text(delivery.getBody());
            if (body.equals("finish")) {
                channel.basicAck(delivery.getEnvelope().getDeliveryTag(), true);
                finished = true;
            } else {
                System.out.println("held " + body + (delivery.getEnvelope().isRedeliver() ? " again" : ""));
            }
        }, tag -> {});
        int confirmed = 0;
        for (; !finished; Thread.sleep(50)) {
            var number = Integer.toString(confirmed + 1);
            var properties = MessageProperties.MINIMAL_PERSISTENT_BASIC.builder().messageId(number).build();
            try {
                channel.basicPublish("", name + ".out", properties, Broker.bytes(number));
                if (channel.waitForConfirms()) {
                    confirmed++;
                }
            } catch (ShutdownSignalException | IOException e) {
                recovered.acquire();
            }
        }
        System.out.println("confirmed " + confirmed);
    }

    @Override
    public void handleRecoveryStarted(Recoverable connection) {}

    @Override
    public void handleRecovery(Recoverable connection) {
        recovered.release();
    }
}
