"""One day of a Celery application: a worker with a new name, a chord, a failure and a timer."""

import sys

from celery import Celery, chord
from celery.contrib.testing.worker import start_worker

url, day = sys.argv[1], int(sys.argv[2])
app = Celery("shop", broker=url, backend=url)
app.conf.update(broker_transport="ayder.celery:Transport", task_acks_late=True)


@app.task(name="total")
def total(values):
    return sum(values)


with start_worker(app, perform_ping_check=False, hostname=f"pod-{day}", loglevel="CRITICAL"):
    assert chord(total.s([n]) for n in range(10))(total.s()).get(60) == 45
    assert isinstance(total.delay(None).get(60, propagate=False), TypeError)
    total.apply_async(([day],), countdown=1.5 * 86_400, task_id=f"later-{day}")
    total.apply_async(([day],), countdown=3600).revoke()
    if day > 2:
        assert app.AsyncResult(f"later-{day - 2}").get(60) == day - 2
