"""Uses MQTT's features with Paho. The arguments are the broker's address, the transport and the protocol level."""

import queue
import sys

from paho.mqtt.client import CallbackAPIVersion, Client, MQTTMessage
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

host, port = sys.argv[1].split(":")
transport, version = sys.argv[2], int(sys.argv[3])
root = f"{transport}{version}/"
messages: queue.Queue[MQTTMessage] = queue.Queue()


def connect(name: str, password: str = "guest") -> Client:
    client = Client(CallbackAPIVersion.VERSION2, root + name, clean_session=None if version == 5 else False,
                    protocol=version, transport=transport, reconnect_on_failure=False)
    client.username_pw_set("guest", password)
    client.ws_set_options("/ws")
    if name == "sensor":
        client.will_set(root + "will", "gone", qos=1)
    answers = queue.Queue()
    client.on_connect = lambda _client, _data, _flags, reason, _properties: answers.put(reason)
    client.on_message = lambda _client, _data, message: messages.put(message)
    if version == 5:
        session = Properties(PacketTypes.CONNECT)
        session.SessionExpiryInterval = 600
        client.connect(host, int(port), clean_start=False, properties=session)
    else:
        client.connect(host, int(port))
    client.loop_start()
    if (reason := answers.get()).is_failure:
        print(reason)
    return client


def receive() -> MQTTMessage:
    m = messages.get()
    print(m.topic.removeprefix(root), m.payload.decode(), f"qos={m.qos}" + " retained" * m.retain)
    return m


connect("stranger", "wrong")
sensor = connect("sensor")
sensor.publish(root + "state", "on", qos=1, retain=True).wait_for_publish()
display = connect("display")
display.subscribe(root + "+", qos=2)
receive()
for qos in range(3):
    sensor.publish(root + "live", "grüße", qos)
    receive()

display.disconnect()
display.loop_stop()
sensor.publish(root + "away", "kept", qos=2).wait_for_publish()
display = connect("display")
receive()

sensor = connect("sensor")  # the takeover publishes the first connection's will
receive()

if version == 5:
    sent = Properties(PacketTypes.PUBLISH)
    sent.ResponseTopic = "answers"
    sent.CorrelationData = b"id"
    sent.UserProperty = [("a", "1"), ("a", "2")]
    sensor.publish(root + "request", "question", qos=1, properties=sent)
    got = receive().properties
    print(got.ResponseTopic, got.CorrelationData, got.UserProperty)
