import com.rabbitmq.client.amqp.AmqpException;
import com.rabbitmq.client.amqp.BackOffDelayPolicy;
import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.ConnectionBuilder;
import com.rabbitmq.client.amqp.Publisher;
import com.rabbitmq.client.amqp.Resource;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.net.URI;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;

/**
 * RabbitmqFailover COUNT: sends and receives numbered messages while a node dies. The client's recovery finds another node and restores publisher
 * and consumer; what was not accepted is sent again by the application.
 */
final class RabbitmqFailover {
    private final Semaphore underway = new Semaphore(10);
    private final Set<Integer> confirmed = ConcurrentHashMap.newKeySet();

    public static void main(String[] args) throws Exception {
        new RabbitmqFailover().run(Integer.parseInt(args[0]));
    }

    private void run(int count) throws Exception {
        var builder = new AmqpEnvironmentBuilder().build().connectionBuilder().uris(Broker.addresses().stream().map(URI::toString).toArray(String[]::new))
            .listeners(context -> {
                if (context.previousState() == Resource.State.RECOVERING && context.currentState() == Resource.State.OPEN) {
                    System.out.println("reconnected");
                }
            }).recovery().backOffDelayPolicy(BackOffDelayPolicy.fixed(Duration.ofMillis(200))).connectionBuilder();
        var connection = connect(builder);
        connection.management().queue("failover.q").declare();
        var all = new CountDownLatch(count);
        consume(connection, all);
        var publisher = connection.publisherBuilder().queue("failover.q").build();
        for (int round = 1; confirmed.size() < count; round++) {
            for (int n = 1; n <= count; n++) {
                if (!confirmed.contains(n)) {
                    publish(publisher, n, round > 1);
                }
            }
            underway.acquire(10); // all have their outcome
            underway.release(10);
        }
        all.await();
        System.out.println("done");
    }

    /** The first connection goes to one random address, which may be a standby's. Only the recovery tries again by itself. */
    private static Connection connect(ConnectionBuilder builder) throws InterruptedException {
        while (true) {
            try {
                return builder.build();
            } catch (AmqpException.AmqpConnectionException e) {
                Thread.sleep(200);
            }
        }
    }

    private void publish(Publisher publisher, int n, boolean again) throws InterruptedException {
        underway.acquire();
        if (again) {
            System.out.println("published " + n + " again");
        }
        try {
            publisher.publish(publisher.message(Broker.bytes(n)), context -> {
                if (context.status() == Publisher.Status.ACCEPTED) {
                    System.out.println("confirmed " + n);
                    confirmed.add(n);
                }
                underway.release();
            });
        } catch (AmqpException e) { // it is recovering
            underway.release();
            Thread.sleep(50);
        }
    }

    private static void consume(Connection connection, CountDownLatch all) {
        Set<String> received = ConcurrentHashMap.newKeySet();
        connection.consumerBuilder().queue("failover.q").initialCredits(20).messageHandler((context, message) -> {
            String n = Broker.text(message.body());
            System.out.println("received " + n + (message.firstAcquirer() ? "" : " again"));
            context.accept();
            if (received.add(n)) {
                all.countDown();
            }
        }).build();
    }
}
