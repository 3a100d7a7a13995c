"""pika's blocking connection, which does not reconnect."""

import time
from typing import Any

import app
import pika

connection = pika.BlockingConnection(pika.URLParameters(app.URL))
channel = connection.channel()
channel.queue_declare("jobs", durable=True)
channel.queue_declare("calls", durable=True)


def publish(job: str) -> str:
    channel.basic_publish("", "jobs", job, pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent))
    return job


def on_job(_channel: Any, method: Any, _properties: Any, body: bytes) -> None:
    app.work(body.decode())
    channel.basic_ack(method.delivery_tag)


def on_call(_channel: Any, method: Any, properties: Any, body: bytes) -> None:
    channel.basic_publish("", properties.reply_to, body, pika.BasicProperties(correlation_id=properties.correlation_id))
    channel.basic_ack(method.delivery_tag)


def run_caller() -> None:
    replies: dict[str, str] = {}
    queue = channel.queue_declare("", exclusive=True).method.queue

    def on_reply(_channel: Any, _method: Any, properties: Any, body: bytes) -> None:
        replies[properties.correlation_id] = body.decode()

    def call(number: str) -> str:
        channel.basic_publish("", "calls", number, pika.BasicProperties(reply_to=queue, correlation_id=number))
        deadline = time.monotonic() + app.CALL_SECONDS
        while number not in replies:
            if time.monotonic() > deadline:
                raise TimeoutError
            connection.process_data_events(time_limit=0.1)
        return replies.pop(number)

    channel.basic_consume(queue, on_reply, auto_ack=True)
    app.each_request(call)


if app.ROLE == "publisher":
    app.each_request(publish)
elif app.ROLE == "caller":
    run_caller()
else:
    channel.basic_qos(prefetch_count=10)
    if app.ROLE == "worker":
        channel.basic_consume("jobs", on_job)
    else:
        channel.basic_consume("calls", on_call)
    channel.start_consuming()
