"""celery-countdown.py: a worker with one process holds ten tasks with a countdown, and must still run the task behind them.
Celery raises its prefetch for each held task, which works only if kombu recognises the broker."""
import os
import sys
import warnings

from celery import Celery

warnings.simplefilter("ignore")  # about running as root
sender = Celery("sender", broker=os.environ["AMQP_URL"])
sender.conf.update(task_default_queue="countdown.q", broker_transport_options={"confirm_publish": True})
app = Celery("countdown", broker=os.environ["AMQP_URL"])
app.conf.update(task_default_queue="countdown.q", worker_redirect_stdouts=False, worker_enable_remote_control=False)


@app.task(name="say")
def say(text):
    sys.stdout.write(f"ran {text}\n")


for _ in range(10):
    sender.send_task("say", ("too early",), countdown=600)
sender.send_task("say", ("at once",))
app.worker_main([
    "--quiet", "worker", "--pool=solo", "--concurrency=1", "--loglevel=critical", "--without-gossip", "--without-mingle", "--without-heartbeat"])
