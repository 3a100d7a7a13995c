"""Qpid Proton. Its container reconnects; the blocking connection of the publisher and the caller does not."""

from typing import Any
from urllib.parse import urlsplit

import app
from proton import Message, Timeout
from proton.handlers import MessagingHandler
from proton.reactor import Container
from proton.utils import BlockingConnection, SyncRequestResponse

VHOST = "vhost:" + urlsplit(app.URL).path[1:]


class Reconnecting(MessagingHandler):
    def on_connection_remote_close(self, event: Any) -> None:
        """Ends the transport. Proton would otherwise reconnect only after two of its heartbeats, which take a minute."""
        event.transport.close_head()


class Worker(Reconnecting):
    def on_start(self, event: Any) -> None:
        event.container.create_receiver(event.container.connect(app.URL, virtual_host=VHOST), "jobs")

    def on_message(self, event: Any) -> None:
        app.work(event.message.body)


class Server(Reconnecting):
    def on_start(self, event: Any) -> None:
        connection = event.container.connect(app.URL, virtual_host=VHOST)
        event.container.create_receiver(connection, "calls")
        self.replies = event.container.create_sender(connection, None)

    def on_message(self, event: Any) -> None:
        request = event.message
        self.replies.send(Message(request.body, address=request.reply_to, correlation_id=request.correlation_id))


def run_publisher() -> None:
    jobs = BlockingConnection(app.URL, virtual_host=VHOST).create_sender("jobs")

    def publish(job: str) -> str:
        jobs.send(Message(job, durable=True))
        return job

    app.each_request(publish)


def run_caller() -> None:
    calls = SyncRequestResponse(BlockingConnection(app.URL, timeout=app.CALL_SECONDS, virtual_host=VHOST), "calls")

    def call(number: str) -> str:
        # A late or duplicate reply would use the only credit, which Proton renews only after a success.
        calls.receiver.flow(max(10 - calls.receiver.credit, 0))
        try:
            return str(calls.call(Message(number)).body)
        except Timeout as error:
            raise TimeoutError from error

    app.each_request(call)


if app.ROLE == "publisher":
    run_publisher()
elif app.ROLE == "caller":
    run_caller()
else:
    Container(Worker() if app.ROLE == "worker" else Server()).run()
