import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.impl.CredentialsRefreshService;
import com.rabbitmq.client.impl.DefaultCredentialsRefreshService;
import com.rabbitmq.client.impl.OAuth2ClientCredentialsGrantCredentialsProvider;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Refresh HOST:PORT TOKEN_URL CLIENT SECRET SCOPE ROUNDS: sends itself a message each second, while the library refreshes its token. */
public class Refresh {
  public static void main(String[] args) throws Exception {
    String queue = args[2];
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUri("amqp://" + args[0]);
    factory.setAutomaticRecoveryEnabled(false);
    factory.setCredentialsProvider(
        new OAuth2ClientCredentialsGrantCredentialsProvider.OAuth2ClientCredentialsGrantCredentialsProviderBuilder()
            .tokenEndpointUri(args[1]).clientId(args[2]).clientSecret(args[3]).grantType("client_credentials").parameter("scope", args[4]).build());
    CredentialsRefreshService refresh =
        new DefaultCredentialsRefreshService.DefaultCredentialsRefreshServiceBuilder()
            .refreshDelayStrategy(DefaultCredentialsRefreshService.ratioRefreshDelayStrategy(0.4)).build();
    factory.setCredentialsRefreshService(refresh);
    try (Connection connection = factory.newConnection()) {
      Channel channel = connection.createChannel();
      BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
      channel.queueDeclare(queue, true, false, false, null);
      channel.basicConsume(queue, true, (tag, delivery) -> bodies.add(new String(delivery.getBody(), StandardCharsets.UTF_8)), tag -> {});
      for (int i = 0; i < Integer.parseInt(args[5]); i++) {
        Thread.sleep(1000);
        channel.basicPublish("", queue, null, ("round " + i).getBytes(StandardCharsets.UTF_8));
        System.out.println(bodies.take());
      }
    }
    System.exit(0);
  }
}
