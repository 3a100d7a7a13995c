"""Declares and consumes a queue with message groups with stomp.py. The argument is the broker's port."""

import queue
import sys

import stomp
from stomp.utils import Frame

messages: queue.Queue[Frame] = queue.Queue()


class Listener(stomp.ConnectionListener):
    def on_message(self, frame: Frame) -> None:
        messages.put(frame)

    def on_error(self, frame: Frame) -> None:
        messages.put(frame)


def connect() -> stomp.Connection12:
    conn = stomp.Connection12([("127.0.0.1", int(sys.argv[1]))], vhost="/")
    conn.set_listener("", Listener())
    conn.connect("guest", "guest", wait=True)
    return conn


def receive() -> Frame:
    frame = messages.get(timeout=60)
    print(frame.body, "at", frame.headers["subscription"])
    return frame


first = connect()
for body in ["a1", "a2", "b1"]:
    first.send("/queue/grouped", body, headers={"x-message-group-key": "group-id", "JMSXGroupID": body[0]})
first.subscribe("/queue/grouped", id="first", ack="client-individual", headers={"prefetch-count": "1"})
receive()

second = connect()
second.subscribe("/queue/grouped", id="second", ack="client-individual")
receive()
first.disconnect()
second.ack(receive().headers["ack"])
receive()
second.disconnect()
