import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import org.springframework.messaging.Message;
import org.springframework.messaging.simp.SimpMessagingTemplate;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.stomp.StompBrokerRelayMessageHandler;
import org.springframework.messaging.simp.stomp.StompCommand;
import org.springframework.messaging.simp.stomp.StompHeaderAccessor;
import org.springframework.messaging.support.ExecutorSubscribableChannel;
import org.springframework.messaging.support.MessageBuilder;

/** Runs Spring's broker relay with one user's session, before and after the broker restarts. The argument is the port. */
public final class Relay {
    private static final ExecutorSubscribableChannel fromUser = new ExecutorSubscribableChannel();
    private static final BlockingQueue<Message<?>> toUser = new LinkedBlockingQueue<>();

    private Relay() {}

    public static void main(String[] args) throws InterruptedException {
        var fromApplication = new ExecutorSubscribableChannel();
        var relay = new StompBrokerRelayMessageHandler(fromUser, (m, timeout) -> toUser.add(m), fromApplication, List.of("/topic"));
        var available = new Semaphore(0);
        relay.setRelayPort(Integer.parseInt(args[0]));
        relay.setApplicationEventPublisher(event -> {
            if (event instanceof BrokerAvailabilityEvent e && e.isBrokerAvailable()) {
                available.release();
            }
        });
        relay.start();
        for (String session : List.of("first", "second")) {
            available.acquire();
            request(session, StompCommand.CONNECT);
            request(session, StompCommand.SUBSCRIBE);
            new SimpMessagingTemplate(fromApplication).convertAndSend("/topic/news", session.getBytes(StandardCharsets.UTF_8));
            System.out.println(new String((byte[]) toUser.take().getPayload(), StandardCharsets.UTF_8));
            request(session, StompCommand.DISCONNECT);
            System.out.println(StompHeaderAccessor.wrap(toUser.take()).getMessage());
        }
        relay.stop();
        System.exit(0);
    }

    private static void request(String session, StompCommand command) throws InterruptedException {
        var headers = StompHeaderAccessor.create(command);
        headers.setSessionId(session);
        if (command == StompCommand.CONNECT) {
            headers.setAcceptVersion("1.1,1.2");
        } else {
            headers.setReceipt("r");
        }
        if (command == StompCommand.SUBSCRIBE) {
            headers.setSubscriptionId("s");
            headers.setDestination("/topic/news");
        }
        fromUser.send(MessageBuilder.createMessage(new byte[0], headers.getMessageHeaders()));
        System.out.println(StompHeaderAccessor.wrap(toUser.take()).getCommand());
    }
}
