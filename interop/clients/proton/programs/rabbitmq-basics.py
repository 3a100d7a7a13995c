"""One conversation through every part of the protocol; the package programs says what each line shows. A consumer of this library has its
connection to itself while it runs."""
import os

from rabbitmq_amqp_python_client import AddressHelper, AMQPMessagingHandler, Delivery, Environment, Message, QuorumQueueSpecification
from rabbitmq_amqp_python_client.qpid.proton import int32, timestamp
from rabbitmq_amqp_python_client.qpid.proton.utils import LinkDetached, SendException

environment = Environment(uri=os.environ["AMQP_URL"])


class Enough(Exception):
    """Ends a consumer's run: the library has no other way that lets its connection be used after it."""


class Handler(AMQPMessagingHandler):
    """Gives each message to take, until that says that it has enough."""

    def __init__(self, take):
        super().__init__()
        self.take = take

    def on_amqp_message(self, event):
        if self.take(self.delivery_context, event):
            raise Enough

    def on_link_error(self, event):
        raise LinkDetached(event.link)


def connect():
    connection = environment.connection()
    connection.dial()
    return connection


def consume(queue, take):
    own = connect()
    consumer = own.consumer(AddressHelper.queue_address(queue), message_handler=Handler(take))
    try:
        consumer.run()
    except Enough:
        consumer.close()
        own.close()


def one(queue):
    messages = []

    def take(context, event):
        messages.append(event.message)
        context.accept(event)
        return True

    consume(queue, take)
    return messages[0]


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
    p = m.application_properties
    print(f"application: s={p['s']} i={int(p['i'])} l={p['l']} b={str(p['b']).lower()} d={p['d']} t={p['t'] // 1000} x={p['x'].hex()} "
          f"v={'null' if p['v'] is None else p['v']}")


connection = connect()
management = connection.management()
for queue in ("basics.q", "basics.dead"):
    management.declare_queue(QuorumQueueSpecification(name=queue))
print("declared")

publisher = connection.publisher(AddressHelper.queue_address("basics.q"))
outcomes = [publisher.publish(Message(str(n).encode())).remote_state for n in range(1, 101)]
print(f"accepted: {outcomes.count(Delivery.ACCEPTED)} of 100")
try:
    connection.publisher(AddressHelper.exchange_address("amq.topic", "zzz")).publish(Message(b"lost"))
except SendException as error:
    print(f"unrouted: {error.state.name.lower()}")

held, bodies, again, failures = [], set(), [], []


def settle(delivery, state, failed=False):
    delivery.local.failed = failed
    delivery.update(state)
    delivery.settle()


def work(context, event):
    """Settles nothing before it holds ten, then each in its way."""
    m = event.message
    held.append(event.delivery)  # an event is gone once it is handled
    bodies.add(text(m))
    if len(held) == 10:
        print(f"credit 10: {len(held)} in hand")
        for delivery in held[:7]:
            settle(delivery, Delivery.ACCEPTED)
        settle(held[7], Delivery.RELEASED)
        settle(held[8], Delivery.MODIFIED, failed=True)
        settle(held[9], Delivery.REJECTED)
    if len(held) > 10:
        if not m.first_acquirer:
            again.append(text(m))
            failures.append(str(m.delivery_count))
        context.accept(event)
    return len(held) == 102


consume("basics.q", work)
print(f"drained: {len(bodies)} distinct, again: {','.join(again)} failed={','.join(failures)}")
letter = one("basics.dead")
death = letter.annotations["x-opt-deaths"].elements[0]
print(f"dead: {text(letter)}, {death['reason']} from {death['queue']}")

full = Message(
    b"all", durable=True, priority=5, ttl=60, id="msg", user_id=b"guest", subject="news", reply_to="/queues/reply", correlation_id="corr",
    content_type="text/plain", content_encoding="utf-8", creation_time=1700000000, group_id="team",
    application_properties={"s": "text", "i": int32(-7), "l": 1 << 40, "b": True, "d": 1.5, "t": timestamp(1700000000000), "x": b"\x00\xff", "v": None})
publisher.publish(full)
show("properties", one("basics.q"))
connection.publisher(AddressHelper.queue_address("basics.over091")).publish(full)
show("over 0-9-1", one("basics.q"))

large = bytes(range(256)) * (5 << 12)
publisher.publish(Message(large))
body = one("basics.q").body
print(f"large: {len(body)} bytes, {'the same' if body == large else 'changed'}")

management.declare_queue(QuorumQueueSpecification(name="basics.gone"))
gone = connect().consumer(AddressHelper.queue_address("basics.gone"), message_handler=Handler(None))
connection.publisher(AddressHelper.queue_address("basics.delete")).publish(Message(b"basics.gone"))
print(f"deleted: {refused(gone.run)}")
print(f"missing: {refused(lambda: consume('basics.none', None))}")
connection.close()
print("closed")
