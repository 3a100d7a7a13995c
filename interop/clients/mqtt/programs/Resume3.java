import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;

/** Subscribes once with MQTT 3.1.1, and lets Paho reconnect. The arguments are the nodes' URLs and a client id. */
public final class Resume3 {
    private Resume3() {}

    public static void main(String[] args) throws Exception {
        var options = new MqttConnectOptions();
        options.setUserName("guest");
        options.setPassword("guest".toCharArray());
        options.setCleanSession(false);
        options.setAutomaticReconnect(true);
        options.setServerURIs(args[0].split(","));
        var echo = new Echo();
        try (var client = new MqttClient(options.getServerURIs()[0], args[1], new MemoryPersistence())) {
            client.connect(options);
            client.subscribe(args[1], 2, (topic, m) -> echo.arrived(m.getPayload(), m.getQos()));
            echo.run((payload, qos) -> client.publish(args[1], payload, qos, false), client::isConnected);
            client.disconnect();
        }
    }
}
