"""The application of test_celery.py. Each run of a task adds a line to a file."""

import json
import os
import signal
import time

from celery import Celery
from celery.exceptions import Reject


def create(settings):
    made = Celery("shop")
    made.conf.update(
        task_acks_late=True,
        task_reject_on_worker_lost=True,
        worker_lost_wait=0.1,
    )
    made.conf.update(settings)
    return made


app = create(json.loads(os.environ.get("SETTINGS", "{}")))


@app.task(name="note")
def note(value, seconds=0):
    with open(os.environ["NOTES"], "a") as notes:
        notes.write(json.dumps(value) + "\n")
    time.sleep(seconds)
    return value


@app.task(name="again", bind=True)
def again(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


@app.task(name="crash")
def crash():
    note("crash")
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="refuse")
def refuse():
    note("refuse")
    raise Reject("No", requeue=False)


@app.task(name="large")
def large(is_error=False):
    if is_error:
        raise ValueError("x" * 2_000_000)
    return "x" * 2_000_000


@app.task(name="requeue")
def requeue(value, until):
    if not os.path.exists(until):
        note("requeue")
        raise Reject("Later", requeue=True)
    note(value, 60)


@app.task(name="parent", bind=True)
def parent(self, count):
    self.request.children.extend(app.AsyncResult(f"{n:036}") for n in range(count))
    self.update_state(state="PROGRESS")
    return count
