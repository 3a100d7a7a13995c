import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.Consumer;
import com.rabbitmq.client.amqp.Message;
import com.rabbitmq.client.amqp.Publisher;
import com.rabbitmq.client.amqp.Resource;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import com.rabbitmq.qpid.protonj2.client.exceptions.ClientLinkRemotelyClosedException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;

/** One conversation through every part of the protocol; the package programs says what each line shows. */
final class RabbitmqBasics {
    private record Delivery(Consumer.Context context, Message message) {
        String text() {
            return Broker.text(message.body());
        }
    }

    private final Connection connection;
    private final Publisher publisher;
    private final BlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();

    private RabbitmqBasics(Connection connection) {
        this.connection = connection;
        connection.management().queue("basics.q").declare();
        connection.management().queue("basics.dead").declare();
        System.out.println("declared");
        this.publisher = to("basics.q");
    }

    public static void main(String[] args) throws Exception {
        try (var environment = new AmqpEnvironmentBuilder().build(); var connection = environment.connectionBuilder().uri(Broker.addresses().get(0).toString()).build()) {
            var basics = new RabbitmqBasics(connection);
            basics.publish();
            basics.consume();
            basics.properties();
            basics.large();
            basics.refusals();
        }
        System.out.println("closed");
    }

    private Publisher to(String queue) {
        return connection.publisherBuilder().queue(queue).build();
    }

    private static CompletableFuture<Publisher.Status> send(Publisher publisher, Message message) {
        var status = new CompletableFuture<Publisher.Status>();
        publisher.publish(message, context -> status.complete(context.status()));
        return status;
    }

    private void publish() throws Exception {
        var outcomes = IntStream.rangeClosed(1, 100).mapToObj(n -> send(publisher, publisher.message(Broker.bytes(n)))).toList();
        int accepted = 0;
        for (var outcome : outcomes) {
            accepted += outcome.get() == Publisher.Status.ACCEPTED ? 1 : 0;
        }
        System.out.println("accepted: " + accepted + " of 100");
        var nowhere = connection.publisherBuilder().exchange("amq.topic").key("zzz").build();
        System.out.println("unrouted: " + send(nowhere, nowhere.message(Broker.bytes("lost"))).get().toString().toLowerCase());
    }

    private void consume() throws Exception {
        connection.consumerBuilder().queue("basics.q").initialCredits(10).messageHandler((context, message) -> deliveries.add(new Delivery(context, message))).build();
        List<Delivery> held = new ArrayList<>();
        while (held.size() < 10) {
            held.add(deliveries.take());
        }
        System.out.println("credit 10: " + (held.size() + deliveries.size()) + " in hand");
        held.subList(0, 7).forEach(d -> d.context().accept());
        held.get(7).context().requeue();
        held.get(8).context().requeue(Map.of(), true);
        held.get(9).context().discard();
        List<String> again = new ArrayList<>();
        List<String> failed = new ArrayList<>();
        while (held.size() < 102) {
            var delivery = deliveries.take();
            held.add(delivery);
            if (!delivery.message().firstAcquirer()) {
                again.add(delivery.text());
                failed.add(Long.toString(delivery.message().deliveryCount()));
            }
            delivery.context().accept();
        }
        System.out.println("drained: " + held.stream().map(Delivery::text).distinct().count() + " distinct, again: " + String.join(",", again) + " failed=" + String.join(",", failed));
        var letter = new CompletableFuture<Message>();
        connection.consumerBuilder().queue("basics.dead").messageHandler((context, message) -> {
            context.accept();
            letter.complete(message);
        }).build();
        var death = new HashMap<String, Object>(); // its keys are symbols
        ((Map<?, ?>) ((Object[]) letter.get().annotation("x-opt-deaths"))[0]).forEach((key, value) -> death.put(key.toString(), value));
        System.out.println("dead: " + Broker.text(letter.get().body()) + ", " + death.get("reason") + " from " + death.get("queue"));
    }

    private Message next() throws Exception {
        var delivery = deliveries.take();
        delivery.context().accept();
        return delivery.message();
    }

    private void properties() throws Exception {
        var over091 = to("basics.over091");
        send(publisher, full(publisher)).get();
        show("properties", next());
        send(over091, full(over091)).get();
        show("over 0-9-1", next());
    }

    private static Message full(Publisher publisher) {
        return publisher.message(Broker.bytes("all")).durable(true).priority((byte) 5).ttl(Duration.ofMinutes(1)).messageId("msg").userId(Broker.bytes("guest"))
            .subject("news").replyTo("/queues/reply").correlationId("corr").contentType("text/plain").contentEncoding("utf-8")
            .creationTime(1_700_000_000_000L).groupId("team").property("s", "text").property("i", -7).property("l", 1L << 40).property("b", true)
            .property("d", 1.5).propertyTimestamp("t", 1_700_000_000_000L).property("x", new byte[] {0, -1}).property("v", (String) null);
    }

    private static void show(String title, Message m) {
        System.out.println(title + ": durable=" + m.durable() + " priority=" + m.priority() + " ttl=" + m.ttl().toMillis() + " id=" + m.messageId()
            + " user=" + Broker.text(m.userId()) + " subject=" + m.subject() + " reply=" + m.replyTo() + " correlation=" + m.correlationId()
            + " type=" + m.contentType() + " encoding=" + m.contentEncoding() + " created=" + m.creationTime() / 1000 + " group=" + m.groupId());
        System.out.println("application: s=" + m.property("s") + " i=" + m.property("i") + " l=" + m.property("l") + " b=" + m.property("b")
            + " d=" + m.property("d") + " t=" + (Long) m.property("t") / 1000 + " x=" + HexFormat.of().formatHex((byte[]) m.property("x")) + " v=" + m.property("v"));
    }

    private void large() throws Exception {
        var large = Broker.large();
        send(publisher, publisher.message(large)).get();
        var body = next().body();
        System.out.println("large: " + body.length + " bytes, " + (Arrays.equals(body, large) ? "the same" : "changed"));
    }

    private void refusals() throws Exception {
        connection.management().queue("basics.gone").declare();
        var deleted = new CompletableFuture<Throwable>();
        connection.consumerBuilder().queue("basics.gone").messageHandler((context, message) -> {}).listeners(context -> {
            if (context.currentState() == Resource.State.CLOSED) {
                deleted.complete(context.failureCause());
            }
        }).build();
        var delete = to("basics.delete");
        send(delete, delete.message(Broker.bytes("basics.gone")));
        System.out.println("deleted: " + condition(deleted.get()));
        try {
            connection.consumerBuilder().queue("basics.none").messageHandler((context, message) -> {}).build();
        } catch (RuntimeException e) {
            System.out.println("missing: " + condition(e));
        }
    }

    /** The condition with which the broker ended a link. */
    private static String condition(Throwable failure) {
        for (var cause = failure; cause != null; cause = cause.getCause()) {
            if (cause instanceof ClientLinkRemotelyClosedException closed) {
                return closed.getErrorCondition().condition();
            }
        }
        return String.valueOf(failure);
    }
}
