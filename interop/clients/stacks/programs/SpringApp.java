import java.util.concurrent.TimeoutException;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.boot.CommandLineRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;

/** Spring Boot, which is given only the broker's address. Each role is a profile. */
@EnableAutoConfiguration
public class SpringApp {
    public static void main(String[] args) {
        SpringApplication.run(SpringApp.class, "--spring.profiles.active=" + args[0], "--spring.rabbitmq.addresses=" + App.URL);
    }

    @Bean
    Queue jobs() {
        return new Queue("jobs");
    }

    @Bean
    Queue calls() {
        return new Queue("calls");
    }

    @Bean
    @Profile("publisher")
    CommandLineRunner publisher(RabbitTemplate template) {
        return args -> App.eachRequest(job -> {
            template.convertAndSend("jobs", job);
            return job;
        });
    }

    @Bean
    @Profile("caller")
    CommandLineRunner caller(RabbitTemplate template) {
        template.setReplyTimeout(1000 * App.CALL_SECONDS);
        return args -> App.eachRequest(number -> {
            Object reply = template.convertSendAndReceive("calls", number);
            if (reply == null) {
                throw new TimeoutException();
            }
            return reply.toString();
        });
    }

    @Bean
    @Profile("worker")
    Worker worker() {
        return new Worker();
    }

    @Bean
    @Profile("server")
    Server server() {
        return new Server();
    }

    public static class Worker {
        @RabbitListener(queues = "jobs")
        public void work(String job) {
            App.work(job);
        }
    }

    public static class Server {
        @RabbitListener(queues = "calls")
        public String echo(String number) {
            return number;
        }
    }
}
