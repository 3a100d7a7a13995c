import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.BooleanSupplier;

/** Prints the messages that a client sends to itself before and after the broker restarts. */
final class Echo {
    interface Publisher {
        void publish(byte[] payload, int qos) throws Exception;
    }

    private final BlockingQueue<String> inbox = new LinkedBlockingQueue<>();

    void arrived(byte[] payload, int qos) {
        inbox.add(new String(payload) + " " + qos);
    }

    void run(Publisher client, BooleanSupplier connected) throws Exception {
        client.publish("before".getBytes(), 0); // never sent again
        System.out.println(inbox.take());
        for (boolean state : new boolean[] {false, true}) {
            while (connected.getAsBoolean() != state) {
                Thread.sleep(10);
            }
        }
        for (int qos = 0; qos <= 2; qos++) {
            client.publish("after".getBytes(), qos);
            System.out.println(inbox.take());
        }
    }
}
