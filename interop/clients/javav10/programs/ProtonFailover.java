import java.util.ArrayDeque;
import java.util.HashSet;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import org.apache.qpid.protonj2.client.Client;
import org.apache.qpid.protonj2.client.Connection;
import org.apache.qpid.protonj2.client.ConnectionOptions;
import org.apache.qpid.protonj2.client.Message;
import org.apache.qpid.protonj2.client.Receiver;
import org.apache.qpid.protonj2.client.ReceiverOptions;
import org.apache.qpid.protonj2.client.Sender;
import org.apache.qpid.protonj2.client.Tracker;
import org.apache.qpid.protonj2.client.exceptions.ClientException;

/**
 * ProtonFailover COUNT: sends and receives numbered messages while a node dies. protonj2 connects to the next address and opens its links again; what had
 * no outcome on the lost connection fails, and the application sends it again.
 */
final class ProtonFailover {
    private record Sent(int number, Tracker tracker) {}

    private ProtonFailover() {}

    public static void main(String[] args) throws Exception {
        int count = Integer.parseInt(args[0]);
        var options = new ConnectionOptions().user("guest").password("guest").properties(Map.of("x-session-id", System.getenv("AMQP_SESSION")))
            .interruptedHandler((connection, event) -> resumeFlushing(connection))
            .reconnectedHandler((connection, event) -> System.out.println("reconnected"));
        options.reconnectOptions().reconnectEnabled(true).reconnectDelay(100).maxReconnectDelay(500);
        var addresses = Broker.addresses();
        addresses.stream().skip(1).forEach(url -> options.reconnectOptions().addReconnectLocation(url.getHost(), url.getPort()));
        Connection connection = Client.create().connect(addresses.get(0).getHost(), addresses.get(0).getPort(), options);
        var sender = connection.openSender("failover.q");
        var receiver = connection.openReceiver("failover.q", new ReceiverOptions().linkName("in").creditWindow(20).autoAccept(false));
        var all = new CountDownLatch(count);
        new Thread(() -> receive(receiver, all)).start();
        publish(sender, count);
        all.await();
        System.out.println("done");
    }

    /** protonj2 1.5.0 stops flushing for good if its socket fails during a send, and then writes nothing to any new connection. */
    private static void resumeFlushing(Connection connection) {
        try {
            var on = connection.getClass().getDeclaredMethod("autoFlushOn");
            on.setAccessible(true);
            on.invoke(connection);
        } catch (ReflectiveOperationException e) {
            System.out.println("error: " + e);
        }
    }

    /** Ten are under way at a time. */
    private static void publish(Sender sender, int count) throws InterruptedException {
        Queue<Sent> underway = new ArrayDeque<>();
        for (int n = 1; n <= count; n++) {
            underway.add(new Sent(n, send(sender, n)));
            if (underway.size() == 10 || n == count) {
                for (var sent = underway.poll(); sent != null; sent = underway.poll()) {
                    confirm(sender, sent);
                }
            }
        }
    }

    private static Tracker send(Sender sender, int n) throws InterruptedException {
        while (true) {
            try {
                return sender.send(Message.create(Broker.bytes(n)).durable(true).annotation("x-opt-dedup-id", Integer.toString(n)));
            } catch (ClientException e) {
                Thread.sleep(50); // it is reconnecting
            }
        }
    }

    private static void confirm(Sender sender, Sent sent) throws InterruptedException {
        for (var tracker = sent.tracker();; tracker = send(sender, sent.number())) {
            try {
                tracker.awaitAccepted();
                System.out.println("confirmed " + sent.number());
                return;
            } catch (ClientException e) {
                System.out.println("published " + sent.number() + " again");
            }
        }
    }

    private static void receive(Receiver receiver, CountDownLatch all) {
        Set<String> received = new HashSet<>();
        while (true) {
            try {
                var delivery = receiver.receive();
                var message = delivery.<byte[]>message();
                var n = Broker.text(message.body());
                System.out.println("received " + n + (message.firstAcquirer() ? "" : " again"));
                if (received.add(n)) {
                    all.countDown();
                }
                delivery.accept();
            } catch (ClientException e) {
                // The delivery's connection is lost: it comes again.
            }
        }
    }
}
