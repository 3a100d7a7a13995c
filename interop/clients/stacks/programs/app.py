"""The part of an application that does not depend on its stack. doc.go describes the output."""

import os
import sys
import time
from collections.abc import Callable

URL = os.environ["AMQP_URL"]
ROLE = sys.argv[1]
PER_MESSAGE = "PER_MESSAGE" in os.environ
JOB_SECONDS = 0.06
CALL_SECONDS = int(os.environ["CALL_SECONDS"])


def report(event: str, detail: object) -> None:
    os.write(1, f"@{event} {detail}\n".encode())  # Celery replaces sys.stdout


def work(job: str) -> None:
    time.sleep(JOB_SECONDS)
    report("done", job)


def each_request(send: Callable[[str], str], survive: tuple[type[BaseException], ...] = ()) -> None:
    for line in sys.stdin:
        try:
            report("ok", send(line.strip()))
        except TimeoutError:
            report("timeout", line.strip())
        except survive as error:
            report("failed", repr(error))
