"""Runs a Celery worker and its client. Each line of the input is a command, and is answered with "done":

worker [URL], client [URL]: stops the process, and starts it again at the broker with that URL.
tasks: the client checks the results of its previous tasks, and sends new ones.
ping: the client reaches the worker by remote control.
"""
import importlib
import multiprocessing
import os
import sys
import warnings

from celery import Celery
from celery.signals import worker_ready

warnings.simplefilter("ignore")  # of running as root, where tests do
PATIENCE = 30  # seconds


def application(url):
    app = Celery("moves", broker=url, backend="rpc://")
    app.conf.update(task_acks_late=True, broker_transport_options={"confirm_publish": True})

    @app.task(name="double")
    def double(n):
        return 2 * n

    return app


def worker(url, pipe):
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # it announces its shutdown there
    worker_ready.connect(lambda **_: pipe.send("done"), weak=False)
    application(url).Worker(hostname="worker@test", concurrency=1, loglevel="CRITICAL", quiet=True).start()


def client(url, pipe):
    app = application(url)
    results = []
    while True:
        pipe.send("done")
        command = pipe.recv()
        if command == "ping":
            answers = app.control.ping(timeout=PATIENCE, limit=1)
            assert answers == [{"worker@test": {"ok": "pong"}}], answers
            continue
        for n, result in enumerate(results):
            assert result.get(timeout=PATIENCE) == 2 * n
        if command == "stop":
            return
        results = [app.send_task("double", (n,)) for n in range(2)]


def main():
    for module in "celery.apps.worker", "celery.worker.consumer", "celery.backends.rpc", "celery.app.amqp", "celery.app.control":
        importlib.import_module(module)  # once, instead of at each move
    context = multiprocessing.get_context("fork")
    processes, pipes = {}, {}
    for line in sys.stdin:
        name, *url = line.split()
        if name in ("tasks", "ping"):
            pipes["client"].send(name)
            print(pipes["client"].recv())
            continue
        if old := processes.pop(name, None):
            if name == "client":
                pipes[name].send("stop")
            else:
                old.terminate()
            old.join()
        if url:
            pipes[name], far = context.Pipe()
            processes[name] = context.Process(target=worker if name == "worker" else client, args=(url[0], far))
            processes[name].start()
            pipes[name].recv()
        print("done")


main()
