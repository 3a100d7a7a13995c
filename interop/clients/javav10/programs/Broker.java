import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.logging.LogManager;

/** Where the broker is, and texts for bodies. */
final class Broker {
    static {
        LogManager.getLogManager().reset(); // what a client recovers from its network library logs as a warning
    }

    private Broker() {}

    /** The addresses, with the vhost spelled out. */
    static List<URI> addresses() {
        var urls = System.getenv().getOrDefault("AMQP_URLS", System.getenv("AMQP_URL"));
        return Arrays.stream(urls.split(",")).map(url -> URI.create(url.replaceFirst("/$", "/%2F"))).toList();
    }

    static byte[] bytes(Object text) {
        return text.toString().getBytes(StandardCharsets.UTF_8);
    }

    static String text(byte[] body) {
        return new String(body, StandardCharsets.UTF_8);
    }

    /** 5 MiB of every octet. */
    static byte[] large() {
        var large = new byte[5 << 20];
        for (int i = 0; i < large.length; i++) {
            large[i] = (byte) i;
        }
        return large;
    }
}
