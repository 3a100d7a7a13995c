"""One conversation through every part of the protocol; the package programs says what each line shows."""
import os

from proton import Delivery, Message, int32, timestamp
from proton.utils import BlockingConnection, LinkDetached

connection = BlockingConnection(os.environ["AMQP_URL"])


def receive(source):
    """A receiver that gets what it gives credit for."""
    return connection.create_receiver(source, credit=0)


def one(receiver):
    message = receiver.receive()
    receiver.accept()
    return message


def text(message):
    return bytes(message.body).decode()


def refused(step):
    """The condition with which the broker ends a link."""
    try:
        step()
    except LinkDetached as error:
        return error.condition
    return "not refused"


def show(title, m):
    print(f"{title}: durable={str(m.durable).lower()} priority={m.priority} ttl={int(m.ttl * 1000)} id={m.id} user={m.user_id.decode()} "
          f"subject={m.subject or 'null'} reply={m.reply_to} correlation={m.correlation_id} type={m.content_type} encoding={m.content_encoding} "
          f"created={int(m.creation_time)} group={m.group_id}")
    p = m.properties
    print(f"application: s={p['s']} i={int(p['i'])} l={p['l']} b={str(p['b']).lower()} d={p['d']} t={p['t'] // 1000} x={p['x'].hex()} "
          f"v={'null' if p['v'] is None else p['v']}")


sender = connection.create_sender("basics.q")
dead = receive("basics.dead")
print("declared")

deliveries = [sender.link.send(Message(str(n).encode(), durable=True, inferred=True)) for n in range(1, 101)]
connection.wait(lambda: all(d.settled for d in deliveries))
print(f"accepted: {sum(d.remote_state == Delivery.ACCEPTED for d in deliveries)} of 100")
nowhere = connection.create_sender("/exchanges/amq.topic/zzz").send(Message("lost"), error_states=[])
print(f"unrouted: {nowhere.remote_state.name.lower()}")

receiver = receive("/queues/basics.q")
receiver.flow(10)
held = [receiver.receive() for _ in range(10)]
print(f"credit 10: {len(held)} in hand")
for _ in range(7):
    receiver.accept()
receiver.release(delivered=False)
receiver.fetcher.unsettled[0].local.failed = True  # without this a modified message has not failed
receiver.release(delivered=True)
receiver.reject()
again, failed = [], []
while len(held) < 102:
    message = one(receiver)
    held.append(message)
    if not message.first_acquirer:
        again.append(text(message))
        failed.append(str(message.delivery_count))
print(f"drained: {len({text(m) for m in held})} distinct, again: {','.join(again)} failed={','.join(failed)}")
letter = one(dead)
death = letter.annotations["x-opt-deaths"].elements[0]
print(f"dead: {text(letter)}, {death['reason']} from {death['queue']}")

full = Message(
    b"all", inferred=True, durable=True, priority=5, ttl=60, id="msg", user_id=b"guest", subject="news", reply_to="/queues/reply", correlation_id="corr",
    content_type="text/plain", content_encoding="utf-8", creation_time=1700000000, group_id="team",
    properties={"s": "text", "i": int32(-7), "l": 1 << 40, "b": True, "d": 1.5, "t": timestamp(1700000000000), "x": b"\x00\xff", "v": None})
sender.send(full)
show("properties", one(receiver))
connection.create_sender("/queues/basics.over091").send(full)
show("over 0-9-1", one(receiver))

large = bytes(range(256)) * (5 << 12)
sender.send(Message(large, inferred=True))
body = one(receiver).body
print(f"large: {len(body)} bytes, {'the same' if body == large else 'changed'}")

gone = receive("basics.gone")
delete = connection.create_sender("/queues/basics.delete")
print(f"deleted: {refused(lambda: (delete.send(Message(b'basics.gone', inferred=True)), gone.receive()))}")
print(f"missing: {refused(lambda: receive('/queues/basics.none'))}")
connection.close()
print("closed")
