import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.Publisher;
import com.rabbitmq.client.amqp.Requester;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** RabbitMQ's AMQP 1.0 client for Java, which recovers its connection after five seconds. */
public class RabbitmqJavaApp {
    public static void main(String[] args) throws Exception {
        Connection connection = new AmqpEnvironmentBuilder().build().connectionBuilder().uri(App.URL).build();
        connection.management().queue("jobs").declare();
        connection.management().queue("calls").declare();
        switch (args[0]) {
            case "publisher" -> {
                Publisher publisher = connection.publisherBuilder().queue("jobs").build();
                App.eachRequest(job -> publish(publisher, job));
            }
            case "caller" -> {
                Requester requester = connection.requesterBuilder().requestAddress().queue("calls").requester().build();
                App.eachRequest(number -> call(requester, number));
            }
            case "worker" -> connection.consumerBuilder().queue("jobs").messageHandler((context, job) -> {
                App.work(new String(job.body()));
                context.accept();
            }).build();
            default -> connection.responderBuilder().requestQueue("calls")
                .handler((context, request) -> context.message(request.body())).build();
        }
        Thread.currentThread().join();
    }

    static String publish(Publisher publisher, String job) throws Exception {
        var outcome = new CompletableFuture<Publisher.Status>();
        publisher.publish(publisher.message(job.getBytes()), context -> outcome.complete(context.status()));
        if (outcome.get() != Publisher.Status.ACCEPTED) {
            throw new IllegalStateException("the job is " + outcome.get());
        }
        return job;
    }

    static String call(Requester requester, String number) throws Exception {
        return new String(requester.publish(requester.message(number.getBytes())).get(App.CALL_SECONDS, TimeUnit.SECONDS).body());
    }
}
