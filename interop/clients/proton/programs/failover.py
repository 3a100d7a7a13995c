"""failover.py COUNT: sends and receives numbered messages while a node dies. Proton connects again by itself, to the next address, and opens the
links again; what had no outcome on the lost connection the application sends again."""
import os
import sys

from proton import Message
from proton.handlers import MessagingHandler
from proton.reactor import Backoff, Container

count = int(sys.argv[1])


class Work(MessagingHandler):
    def __init__(self):
        super().__init__(prefetch=20)
        self.unsent = list(range(1, count + 1))
        self.sent, self.received = set(), set()
        self.underway = {}  # number by delivery tag
        self.confirmed = 0
        self.connections = 0

    def on_start(self, event):
        connection = event.container.connect(
            urls=os.environ["AMQP_URLS"].split(","), reconnect=Backoff(max_delay=0.5), properties={"x-session-id": os.environ["AMQP_SESSION"]})
        event.container.create_receiver(connection, "failover.q", name="in")
        self.sender = event.container.create_sender(connection, "failover.q", name="out")

    def on_connection_opened(self, event):
        self.connections += 1
        if self.connections > 1:
            print("reconnected")

    def on_sendable(self, event):
        self.work()

    def work(self):
        while self.sender.credit and len(self.underway) < 10 and self.unsent:
            n = self.unsent.pop(0)
            if n in self.sent:
                print(f"published {n} again")
            self.sent.add(n)
            message = Message(str(n).encode(), inferred=True, durable=True, annotations={"x-opt-dedup-id": str(n)})
            self.underway[self.sender.send(message).tag] = n
        if self.confirmed == len(self.received) == count:
            print("done")
            self.confirmed = 0  # said once

    def on_accepted(self, event):
        if event.link.is_sender:
            print(f"confirmed {self.underway.pop(event.delivery.tag)}")
            self.confirmed += 1
            self.work()

    def on_message(self, event):
        n = int(bytes(event.message.body))
        print(f"received {n}" + ("" if event.message.first_acquirer else " again"))
        self.received.add(n)
        self.work()

    def on_disconnected(self, event):
        self.unsent = list(self.underway.values()) + self.unsent
        self.underway = {}


Container(Work()).run()
