import java.util.Scanner;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.core.AnonymousQueue;
import org.springframework.amqp.core.Message;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;
import org.springframework.context.support.GenericApplicationContext;

/**
 * SpringSession [NAME]: a listener of an anonymous queue, with default settings and perhaps a fixed connection name. The program sends
 * each line of its input to that queue until the listener has received it, and then prints it.
 */
final class SpringSession {
    public static void main(String[] args) throws Exception {
        var factory = new CachingConnectionFactory();
        factory.setAddresses(String.join(",", Broker.addresses().stream().map(Object::toString).toList()));
        if (args.length > 0) {
            factory.setConnectionNameStrategy(unused -> args[0]);
        }
        var queue = new AnonymousQueue();
        var received = new LinkedBlockingQueue<String>();
        var container = new SimpleMessageListenerContainer(factory);
        container.setQueues(queue);
        container.setMessageListener((Message message) -> received.add(Broker.text(message.getBody())));

        var context = new GenericApplicationContext();
        context.registerBean("rabbitConnectionFactory", CachingConnectionFactory.class, () -> factory);
        context.registerBean(Queue.class, () -> queue);
        context.registerBean(RabbitAdmin.class, () -> new RabbitAdmin(factory));
        context.registerBean(SimpleMessageListenerContainer.class, () -> container);
        context.refresh();

        var template = new RabbitTemplate(factory);
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String line = input.nextLine();
            while (!line.equals(received.poll(200, TimeUnit.MILLISECONDS))) {
                try {
                    template.convertAndSend(queue.getName(), line);
                } catch (AmqpException e) {
                    System.err.println(e.getMessage());
                }
            }
            System.out.println(line);
        }
    }
}
