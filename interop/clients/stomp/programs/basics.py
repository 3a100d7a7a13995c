"""Uses STOMP's features with stomp.py. The arguments are the broker's port and the protocol's version."""

import queue
import sys

import stomp
from stomp.utils import Frame

port, version = int(sys.argv[1]), sys.argv[2]
messages: queue.Queue[Frame] = queue.Queue()


class Listener(stomp.ConnectionListener):
    def on_message(self, frame: Frame) -> None:
        messages.put(frame)

    def on_error(self, frame: Frame) -> None:
        messages.put(frame)


def receive(*names: str) -> Frame:
    frame = messages.get(timeout=60)
    print(frame.body, *(frame.headers[name] for name in names))
    return frame


def identify(frame: Frame) -> list[str]:
    names = {"1.0": ["message-id"], "1.1": ["message-id", "subscription"], "1.2": ["ack"]}[version]
    return [frame.headers[name] for name in names]


address = [("127.0.0.1", port)]
if version == "1.0":
    conn = stomp.Connection10(address)
elif version == "1.1":
    conn = stomp.Connection11(address, heartbeats=(20000, 20000))
else:
    conn = stomp.Connection12(address, heartbeats=(20000, 20000), vhost="/")
conn.set_listener("", Listener())
conn.connect("guest", "guest", wait=True)

work = "/queue/work" + version
conn.subscribe(work, id="work", ack="client", headers={"prefetch-count": "1"})
conn.send(work, "grüße", headers={"note": "a:b", "reply-to": "/temp-queue/answers"})
request = receive("note")

aborted = conn.begin()
conn.send(work, "aborted", transaction=aborted)
conn.abort(aborted)
committed = conn.begin()
conn.send(request.headers["reply-to"], "answer", transaction=committed)
conn.ack(*identify(request), transaction=committed)
conn.commit(committed)
receive("subscription")

conn.subscribe("/topic/prices.*", id="prices")
conn.send("/topic/prices.tea", "3")
receive("destination")

conn.send(work, "last")
conn.ack(*identify(receive("redelivered")))
conn.disconnect()
