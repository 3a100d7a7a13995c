import java.util.ArrayList;
import java.util.Arrays;
import java.util.Date;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.qpid.protonj2.client.Client;
import org.apache.qpid.protonj2.client.Connection;
import org.apache.qpid.protonj2.client.ConnectionOptions;
import org.apache.qpid.protonj2.client.Delivery;
import org.apache.qpid.protonj2.client.Message;
import org.apache.qpid.protonj2.client.Receiver;
import org.apache.qpid.protonj2.client.ReceiverOptions;
import org.apache.qpid.protonj2.client.Sender;
import org.apache.qpid.protonj2.client.Tracker;
import org.apache.qpid.protonj2.client.exceptions.ClientException;
import org.apache.qpid.protonj2.client.exceptions.ClientLinkRemotelyClosedException;
import org.apache.qpid.protonj2.types.Binary;

/** One conversation through every part of the protocol; the package programs says what each line shows. */
final class ProtonBasics {
    private final Connection connection;
    private final Sender sender;
    private final Receiver receiver;

    private ProtonBasics(Connection connection) throws Exception {
        this.connection = connection;
        this.sender = connection.openSender("basics.q");
        this.sender.openFuture().get();
        from("basics.dead").close();
        System.out.println("declared");
        this.receiver = from("/queues/basics.q");
    }

    public static void main(String[] args) throws Exception {
        var broker = Broker.addresses().get(0);
        try (var client = Client.create(); var connection = client.connect(broker.getHost(), broker.getPort(), new ConnectionOptions().user("guest").password("guest"))) {
            var basics = new ProtonBasics(connection);
            basics.publish();
            basics.consume();
            basics.properties();
            basics.large();
            basics.refusals();
        }
        System.out.println("closed");
    }

    /** A receiver that gets what it gives credit for. */
    private Receiver from(String address) throws Exception {
        var receiver = connection.openReceiver(address, new ReceiverOptions().creditWindow(0).autoAccept(false));
        receiver.openFuture().get();
        return receiver;
    }

    private static Message<byte[]> message(Object text) {
        return Message.create(Broker.bytes(text));
    }

    private static String text(Delivery delivery) throws ClientException {
        return Broker.text(delivery.<byte[]>message().body());
    }

    private static Message<byte[]> one(Receiver receiver) throws ClientException {
        receiver.addCredit(1);
        return receiver.receive().accept().message();
    }

    private void publish() throws ClientException {
        List<Tracker> trackers = new ArrayList<>();
        for (int n = 1; n <= 100; n++) {
            trackers.add(sender.send(message(n).durable(true)));
        }
        int accepted = 0;
        for (var tracker : trackers) {
            accepted += tracker.awaitSettlement().remoteState().isAccepted() ? 1 : 0;
        }
        System.out.println("accepted: " + accepted + " of 100");
        var lost = connection.openSender("/exchanges/amq.topic/zzz").send(message("lost")).awaitSettlement();
        System.out.println("unrouted: " + lost.remoteState().getType().toString().toLowerCase());
    }

    private void consume() throws Exception {
        receiver.addCredit(10);
        List<Delivery> held = new ArrayList<>();
        while (held.size() < 10) {
            held.add(receiver.receive());
        }
        System.out.println("credit 10: " + held.size() + " in hand");
        for (var delivery : held.subList(0, 7)) {
            delivery.accept();
        }
        held.get(7).release();
        held.get(8).modified(true, false);
        held.get(9).reject("amqp:internal-error", "cannot do it");
        receiver.addCredit(92);
        List<String> again = new ArrayList<>();
        List<String> failed = new ArrayList<>();
        while (held.size() < 102) {
            var delivery = receiver.receive().accept();
            held.add(delivery);
            if (!delivery.message().firstAcquirer()) {
                again.add(text(delivery));
                failed.add(Long.toString(delivery.message().deliveryCount()));
            }
        }
        var distinct = new ArrayList<String>();
        for (var delivery : held) {
            distinct.add(text(delivery));
        }
        System.out.println("drained: " + distinct.stream().distinct().count() + " distinct, again: " + String.join(",", again) + " failed=" + String.join(",", failed));
        var letter = one(from("basics.dead"));
        var death = new HashMap<String, Object>(); // its keys are symbols
        ((Map<?, ?>) ((Object[]) letter.annotation("x-opt-deaths"))[0]).forEach((key, value) -> death.put(key.toString(), value));
        System.out.println("dead: " + Broker.text(letter.body()) + ", " + death.get("reason") + " from " + death.get("queue"));
    }

    private void properties() throws Exception {
        var full = message("all").durable(true).priority((byte) 5).timeToLive(60_000).messageId("msg").userId(Broker.bytes("guest")).subject("news")
            .replyTo("/queues/reply").correlationId("corr").contentType("text/plain").creationTime(1_700_000_000_000L).groupId("team");
        full.contentEncoding("utf-8");
        var properties = new HashMap<String, Object>(Map.of("s", "text", "i", -7, "l", 1L << 40, "b", true, "d", 1.5,
            "t", new Date(1_700_000_000_000L), "x", new Binary(new byte[] {0, -1})));
        properties.put("v", null);
        for (var property : properties.entrySet()) {
            full.property(property.getKey(), property.getValue());
        }
        sender.send(full).awaitAccepted();
        show("properties", one(receiver));
        connection.openSender("/queues/basics.over091").send(full).awaitAccepted();
        show("over 0-9-1", one(receiver));
    }

    private static void show(String title, Message<byte[]> m) throws ClientException {
        System.out.println(title + ": durable=" + m.durable() + " priority=" + m.priority() + " ttl=" + m.timeToLive() + " id=" + m.messageId()
            + " user=" + Broker.text(m.userId()) + " subject=" + m.subject() + " reply=" + m.replyTo() + " correlation=" + m.correlationId()
            + " type=" + m.contentType() + " encoding=" + m.contentEncoding() + " created=" + m.creationTime() / 1000 + " group=" + m.groupId());
        System.out.println("application: s=" + m.property("s") + " i=" + m.property("i") + " l=" + m.property("l") + " b=" + m.property("b")
            + " d=" + m.property("d") + " t=" + (Long) m.property("t") / 1000 + " x=" + HexFormat.of().formatHex(((Binary) m.property("x")).asByteArray()) + " v=" + m.property("v"));
    }

    private void large() throws ClientException {
        var large = Broker.large();
        sender.send(Message.create(large)).awaitAccepted();
        var body = one(receiver).body();
        System.out.println("large: " + body.length + " bytes, " + (Arrays.equals(body, large) ? "the same" : "changed"));
    }

    private interface Step {
        void run() throws Exception;
    }

    private void refusals() throws Exception {
        var gone = from("basics.gone");
        connection.openSender("/queues/basics.delete").send(message("basics.gone")).awaitAccepted();
        System.out.println("deleted: " + refused(gone::receive));
        System.out.println("missing: " + refused(() -> from("/queues/basics.none")));
    }

    /** The condition with which the broker ends a link. */
    private static String refused(Step step) {
        try {
            step.run();
        } catch (Exception e) {
            for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                if (cause instanceof ClientLinkRemotelyClosedException closed) {
                    return closed.getErrorCondition().condition();
                }
            }
            return e.toString();
        }
        return "not refused";
    }
}
