import java.util.Scanner;
import java.util.concurrent.TimeoutException;

/** The part of an application that does not depend on its stack. doc.go describes the output. */
final class App {
    static final String URL = System.getenv("AMQP_URL");
    static final long JOB_MILLIS = 60;
    static final long CALL_SECONDS = Long.parseLong(System.getenv("CALL_SECONDS"));

    interface Sender {
        String send(String number) throws Exception;
    }

    static void work(String job) {
        try {
            Thread.sleep(JOB_MILLIS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        System.out.println("@done " + job);
    }

    static void eachRequest(Sender sender) {
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String number = input.nextLine();
            try {
                System.out.println("@ok " + sender.send(number));
            } catch (TimeoutException e) {
                System.out.println("@timeout " + number);
            } catch (Exception e) {
                System.out.println("@failed " + e);
            }
        }
    }
}
