import java.util.List;
import java.util.logging.LogManager;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptionsBuilder;
import org.eclipse.paho.mqttv5.client.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.common.MqttSubscription;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

/** Subscribes once with MQTT 5.0, and lets Paho reconnect. The arguments are the nodes' URLs and a client id. */
public final class Resume5 {
    private Resume5() {}

    public static void main(String[] args) throws Exception {
        LogManager.getLogManager().reset(); // Paho logs every PUBCOMP
        var options = new MqttConnectionOptionsBuilder().username("guest").password("guest".getBytes())
            .cleanStart(false).sessionExpiryInterval(600L).automaticReconnect(true).build();
        options.setServerURIs(args[0].split(","));
        var client = new MqttAsyncClient(options.getServerURIs()[0], args[1], new MemoryPersistence());
        client.connect(options).waitForCompletion();
        var properties = new MqttProperties();
        properties.setSubscriptionIdentifiers(List.of(0)); // Paho then assigns an identifier
        var echo = new Echo();
        client.subscribe(new MqttSubscription(args[1], 2), null, null, (topic, m) -> echo.arrived(m.getPayload(), m.getQos()), properties)
            .waitForCompletion();
        echo.run((payload, qos) -> client.publish(args[1], payload, qos, false).waitForCompletion(), client::isConnected);
        client.disconnect().waitForCompletion();
        System.exit(0);
    }
}
