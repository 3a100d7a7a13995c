"""Celery with its default pool, early acknowledgements, and results over AMQP."""

import os

import app
import celery
import celery.exceptions

tasks = celery.Celery("tasks", broker=app.URL, backend="rpc://")


@tasks.task(queue="jobs", ignore_result=True)
def work(job: str) -> None:
    app.work(job)


@tasks.task(queue="calls")
def echo(number: str) -> str:
    return number


def publish(job: str) -> str:
    work.delay(job)
    return job


def connect_and_publish(job: str) -> str:
    with tasks.connection_for_write() as connection:
        work.apply_async((job,), connection=connection)
    return job


def call(number: str) -> str:
    try:
        return echo.delay(number).get(timeout=app.CALL_SECONDS)
    except celery.exceptions.TimeoutError as error:
        raise TimeoutError from error


if app.ROLE == "publisher":
    app.each_request(connect_and_publish if app.PER_MESSAGE else publish, (Exception,))
elif app.ROLE == "caller":
    app.each_request(call, (Exception,))
else:
    queue = "jobs" if app.ROLE == "worker" else "calls"
    # The default concurrency is the host's number of cores.
    tasks.worker_main(["worker", "--queues", queue, "--hostname", f"{app.ROLE}{os.getpid()}", "--concurrency", "2"])
