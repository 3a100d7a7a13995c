"""celery-tasks.py worker|caller: Celery with its default settings, and the rpc backend because there is no default for results.
For each line of input, the caller runs one task and prints its result."""
import os
import sys
import warnings

from celery import Celery

warnings.simplefilter("ignore")  # about running as root
app = Celery("tasks", broker=os.environ["AMQP_URL"], backend="rpc://")


@app.task(name="echo")
def echo(text):
    return text


if sys.argv[1] == "worker":
    app.worker_main(["--quiet", "worker"])
else:
    for line in sys.stdin:
        print(echo.delay(line.strip()).get())
