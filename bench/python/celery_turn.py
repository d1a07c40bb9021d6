"""One turn of bench/celery.ts. Usage: celery_turn.py URL TASKS|work"""

import json
import subprocess
import sys
from statistics import median
from time import perf_counter

from celery import Celery

url, action = sys.argv[1:]
app = Celery(broker=url, backend=url)
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True)
if url.startswith("ayder"):
    app.conf.broker_transport = "ayder.celery:Transport"
    app.conf.result_backend = f"ayder.celery:Backend+{url}"


@app.task(name="clock")
def clock() -> float:
    return perf_counter()


def round_trip_ms() -> float:
    began = perf_counter()
    clock.delay().get(60)
    return (perf_counter() - began) * 1000


def measure(count: int) -> list[float]:
    first, began = clock.delay(), perf_counter()
    for _ in range(count):
        last = clock.delay()
    sends = count / (perf_counter() - began)
    with subprocess.Popen([sys.executable, __file__, url, "work"], stdout=sys.stderr) as worker:
        try:
            tasks = count / (last.get(120) - first.get(120))
            return [sends, tasks, median(round_trip_ms() for _ in range(200))]
        finally:
            worker.terminate()


if action == "work":
    app.worker_main(["worker", "--concurrency=2", "--without-mingle"])
else:
    print(json.dumps(measure(int(action))))
