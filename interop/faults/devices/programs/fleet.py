"""Runs MQTT 3.1.1 and 5.0 clients, and checks what they receive. The arguments are the addresses of all nodes.

The commands on standard input are `progress`, `wills ADDRESS` and `verify`.

After a failed attempt to reconnect, Paho forgets that it has sent a PUBREL, and sends the PUBLISH again. The standard forbids that, and
obliges a broker to treat it as a new message. So a publisher tries each node with another client first. If Paho's log shows the fault all the
same, that message may arrive twice.
"""

import collections
import itertools
import re
import sys
import threading
import time
from collections.abc import Callable

from paho.mqtt.client import CallbackAPIVersion, Client, ConnectFlags, MQTTMessage
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

ADDRESSES = sys.argv[1:]
BATCH = 5
stopping = threading.Event()
retained: dict[str, int] = {}  # the last value that was published to each topic
due_wills: set[str] = set()
serial = itertools.count()


def wait(subject: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 110
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {subject}"
        time.sleep(0.02)


class Device:
    """A persistent session in a thread. After losing a connection, it tries the next address."""

    def __init__(self, kind: str, version: int, address: str) -> None:
        self.name = f"{kind}{next(serial)}"
        self.address = address
        self.connections = 0
        self.returns = True
        self.client = Client(CallbackAPIVersion.VERSION2, self.name, protocol=version, clean_session=None if version == 5 else False)
        self.client.username_pw_set("guest", "guest")
        self.client.on_connect = self.on_connect
        session = Properties(PacketTypes.CONNECT)
        session.SessionExpiryInterval = 3600
        self.options = {"clean_start": False, "properties": session} if version == 5 else {}

    def start(self) -> None:
        threading.Thread(target=self.run, daemon=True).start()
        wait(f"{self.name} to connect", lambda: self.connections)

    def run(self) -> None:
        while self.returns or not self.connections:
            host, port = self.address.split(":")
            try:
                self.connect(host, int(port))
                while self.client.loop(0.05) == 0:
                    if self.client.is_connected():
                        self.work()
            except OSError:
                pass
            if self.returns:
                self.address = ADDRESSES[(ADDRESSES.index(self.address) + 1) % len(ADDRESSES)]
            time.sleep(0.2)

    def connect(self, host: str, port: int) -> None:
        self.client.connect(host, port, **self.options)

    def on_connect(self, _client: Client, _data: None, flags: ConnectFlags, reason: ReasonCode, _properties: Properties) -> None:
        if not reason.is_failure:
            assert flags.session_present or not self.connections, f"{self.name} has lost its session"
            self.connections += 1

    def work(self) -> None:
        """Runs between network events while the device is connected."""


class Subscriber(Device):
    def __init__(self, version: int, address: str, *filters: str) -> None:
        super().__init__("subscriber", version, address)
        self.received: dict[str, list[int]] = collections.defaultdict(list)
        self.client.on_message = self.on_message
        subscribed = threading.Event()
        self.client.on_subscribe = lambda *_: subscribed.set()
        self.filters = [(f, 2) for f in filters]
        self.start()
        wait("a subscription", subscribed.is_set)

    def work(self) -> None:
        if self.filters:
            self.client.subscribe(self.filters)
            self.filters = []

    def on_message(self, _client: Client, _data: None, message: MQTTMessage) -> None:
        self.received[message.topic].append(int(message.payload))


class Publisher(Device):
    """Publishes numbers at QoS 1 and 2. Each retained topic gets four values, and keeps the last one through later faults."""

    def __init__(self, version: int, address: str) -> None:
        super().__init__("publisher", version, address)
        self.sent = 0
        self.unfinished = 0
        self.stopped = False
        self.client.on_publish = self.on_publish
        self.client.on_log = self.on_log
        self.numbers: dict[int, int] = {}  # by packet id
        self.released: set[int] = set()  # packet ids
        self.published_twice: set[int] = set()  # numbers
        self.start()

    def connect(self, host: str, port: int) -> None:
        probe = Client(CallbackAPIVersion.VERSION2, protocol=5)
        probe.username_pw_set("guest", "guest")
        probe.connect(host, port)
        while not probe.is_connected():
            if probe.loop() != 0:
                raise ConnectionRefusedError
        probe.disconnect()
        super().connect(host, port)

    def on_log(self, _client: Client, _data: None, _level: int, text: str) -> None:
        if found := re.match(r"Sending PUBREL \(Mid: (\d+)", text):
            self.released.add(int(found[1]))
        elif (found := re.match(r"Sending PUBLISH \(.*? m(\d+)", text)) and int(found[1]) in self.released:
            self.published_twice.add(self.numbers[int(found[1])])

    def on_publish(self, _client: Client, _data: None, packet_id: int, reason: ReasonCode, _properties: Properties) -> None:
        # A repeated PUBREL may find that its packet id is already released.
        assert not reason.is_failure or reason == "Packet identifier not found", f"{self.name}: {reason}"
        self.released.discard(packet_id)
        self.unfinished -= 1

    def arrived(self) -> int:
        """Returns the number of this publisher's messages that the slowest subscriber has passed."""
        return min((s.received[f"data/{self.name}/{qos}"] or [0])[-1] for s in subscribers for qos in (1, 2))

    def work(self) -> None:
        if self.unfinished or self.sent - self.arrived() > 4 * BATCH:
            return
        self.stopped = stopping.is_set()
        if self.stopped:
            return
        self.unfinished = 2 * BATCH + 1
        for _ in range(BATCH):
            self.sent += 1
            for qos in (1, 2):
                info = self.client.publish(f"data/{self.name}/{qos}", self.sent, qos)
                self.numbers[info.mid] = self.sent
        topic = f"state/{self.name}/{self.sent // (4 * BATCH)}"
        retained[topic] = self.sent
        self.client.publish(topic, self.sent, qos=1, retain=True)


def progress() -> None:
    goals = {p: p.sent + 10 * BATCH for p in publishers}
    wait("new messages from every publisher", lambda: all(p.arrived() >= goal for p, goal in goals.items()))


def wills(address: str) -> None:
    """Connects devices with wills to a node that is about to die."""
    for kind, version, delay in [("lost", 4, 0), ("lost", 5, 0), ("lost", 5, 2), ("returning", 5, 600), ("leaving", 4, 0)]:
        device = Device(kind, version, address)
        properties = Properties(PacketTypes.WILLMESSAGE)
        properties.WillDelayInterval = delay
        device.client.will_set(f"will/{device.name}", 1, qos=2, properties=properties if version == 5 else None)
        device.returns = kind == "returning"
        device.start()
        if kind == "lost":
            due_wills.add(f"will/{device.name}")
        elif kind == "leaving":
            device.client.disconnect()
    progress()  # a DISCONNECT has no acknowledgement, so later traffic must show that it was replicated


def verify() -> None:
    wait("the wills of the lost devices", lambda: all(topic in s.received for s in subscribers for topic in due_wills))
    progress()
    stopping.set()
    wait("the last messages", lambda: all(p.stopped and p.arrived() == p.sent for p in publishers))
    for s, p, qos in itertools.product(subscribers, publishers, (1, 2)):
        arrivals = collections.Counter(s.received[f"data/{p.name}/{qos}"])
        gaps = [(a, b) for a, b in itertools.pairwise([0, *arrivals]) if b != a + 1]
        assert not gaps, f"QoS {qos} from {p.name} to {s.name} has the gaps {gaps}"
        repeats = {n for n, count in arrivals.items() if count > 1} - p.published_twice
        assert qos == 1 or not repeats, f"QoS 2 from {p.name} to {s.name} has repeated {repeats}"
    for s in subscribers:
        counts = {topic: len(values) for topic, values in s.received.items() if topic.startswith("will/")}
        assert counts == dict.fromkeys(due_wills, 1), f"{s.name} has the wills {counts}"
    late = Subscriber(5, ADDRESSES[-1], "state/#")
    wait("the retained messages", lambda: all(late.received.get(topic) for topic in retained))
    for topic, value in retained.items():
        assert late.received[topic] == [value], f"{topic} has retained {late.received[topic]}, want {value}"


subscribers = [Subscriber(version, ADDRESSES[node], "data/#", "will/#") for node, version in enumerate((4, 5, 5))]
publishers = [Publisher(version, ADDRESSES[node]) for node, version in enumerate((5, 4, 5))]
commands: dict[str, Callable[..., None]] = {"progress": progress, "wills": wills, "verify": verify}
while not stopping.is_set():
    command, *arguments = input().split()
    commands[command](*arguments)
    print("done:", command, *arguments)
print(f"{sum(p.sent for p in publishers)} messages at each QoS, {len(retained)} retained topics, {len(due_wills)} wills,",
      f"{sum(d.connections - 1 for d in [*subscribers, *publishers])} resumed sessions,",
      f"{sum(len(p.published_twice) for p in publishers)} messages that Paho published twice")
