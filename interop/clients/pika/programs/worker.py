"""worker.py NAME SECONDS: an application that knows nothing of sessions; interop/faults/witness explains its output."""
import os
import sys
import time

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPConnectionError

name, seconds = sys.argv[1], int(sys.argv[2])
addresses = [pika.URLParameters(url) for url in os.environ["AMQP_URLS"].split(",")]
for address in addresses:
    address.client_properties = {"connection_name": name}
    address.heartbeat = address.socket_timeout = seconds
confirmed, finished = 0, False


def take(channel, method, properties, body):
    global finished
    if body == b"finish":
        channel.basic_ack(method.delivery_tag, multiple=True)
        finished = True
    else:
        print(f"held {body.decode()}" + (" again" if method.redelivered else ""))


while not finished:
    try:
        connection = pika.BlockingConnection(addresses)
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_consume(name + ".in", take)
        while not finished:
            number = str(confirmed + 1)
            channel.basic_publish("", name + ".out", number.encode(), pika.BasicProperties(delivery_mode=2, message_id=number))
            confirmed += 1
            connection.sleep(0.05)
    except (AMQPConnectionError, AMQPConnectorException):
        time.sleep(0.1)
print(f"confirmed {confirmed}")
connection.process_data_events(time_limit=None)
