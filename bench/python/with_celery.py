"""Celery with an empty task. Usage: with_celery.py URL fill JOBS|calls|(work|prefork) N PREFETCH"""

import sys

from celery import Celery
from round_trip import print_round_trip

url, action, *numbers = sys.argv[1:]
app = Celery(broker=url, backend=url)
app.conf.update(task_acks_late=True, task_ignore_result=True)


@app.task(name="empty")
def empty(name: str) -> None:
    pass


@app.task(name="call", ignore_result=False)
def call() -> int:
    return 1


if action == "calls":
    print_round_trip(lambda: call.delay().get(30))
elif action == "fill":
    with app.producer_or_acquire() as producer:
        for i in range(int(numbers[0])):
            empty.apply_async([f"job-{i}"], producer=producer)
else:
    concurrency, prefetch = numbers
    pool = "prefork" if action == "prefork" else "solo" if concurrency == "1" else "threads"
    options = [f"--pool={pool}", f"--concurrency={concurrency}", "--loglevel=WARNING"]
    quiet = ["--without-gossip", "--without-mingle", "--without-heartbeat"]
    app.worker_main(["worker", f"--prefetch-multiplier={prefetch}", *options, *quiet])
