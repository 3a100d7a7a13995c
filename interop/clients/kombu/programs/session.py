"""session.py: a consumer with default settings in the session AMQP_SESSION. It prints its exclusive queue's only message each time it
gets it, and never acknowledges it."""
import os
from typing import Any

from kombu import Connection, Queue
from kombu.mixins import ConsumerMixin

QUEUE = Queue("session.own", exclusive=True, durable=False)


class Worker(ConsumerMixin):
    connection = Connection(
        os.environ["AMQP_URLS"].replace(",", ";"), transport_options={"client_properties": {"x-session-id": os.environ["AMQP_SESSION"]}})
    sent = False

    def get_consumers(self, consumer: Any, channel: Any) -> list[Any]:
        return [consumer(QUEUE, callbacks=[lambda body, _: print(body, flush=True)])]

    def on_consume_ready(self, connection: Any, channel: Any, consumers: Any, **kwargs: Any) -> None:
        if not self.sent:
            self.sent = True
            connection.Producer(channel).publish("held", routing_key=QUEUE.name)


Worker().run()
