"""rabbitmq-failover.py COUNT: sends and receives numbered messages while a node dies. The library reconnects where a node says goodbye, not where it
dies, and a consumer's run() does not notice that. So the application has an own loop, and consumes while it waits for replies to other things."""
import os
import sys
import time

from rabbitmq_amqp_python_client import AddressHelper, AMQPMessagingHandler, Environment, Message, QuorumQueueSpecification, RecoveryConfiguration
from rabbitmq_amqp_python_client.qpid.proton import ConnectionException

count = int(sys.argv[1])
environment = Environment(uris=os.environ["AMQP_URLS"].split(","), recovery_configuration=RecoveryConfiguration(active_recovery=False))
unsent = list(range(1, count + 1))
received = set()


class Handler(AMQPMessagingHandler):
    def on_amqp_message(self, event):
        n = int(bytes(event.message.body))
        print(f"received {n}" + ("" if event.message.first_acquirer else " again"))
        self.delivery_context.accept(event)
        received.add(n)


def work(connection):
    management = connection.management()
    management.declare_queue(QuorumQueueSpecification(name="failover.q"))
    queue = AddressHelper.queue_address("failover.q")
    connection.consumer(queue, message_handler=Handler())
    publisher = connection.publisher(queue)
    while unsent:
        publisher.publish(Message(str(unsent[0]).encode()))
        print(f"confirmed {unsent.pop(0)}")
    told = False
    while True:
        management.queue_info("failover.q")
        if len(received) == count and not told:
            print("done")
            told = True
        time.sleep(0.01)


connections = 0
while True:
    try:
        connection = environment.connection()
        connection.dial()
        connections += 1
        if connections > 1:
            print("reconnected")
            print(f"published {unsent[0]} again")
        work(connection)
    except ConnectionException:
        time.sleep(0.1)
