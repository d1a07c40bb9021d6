"""A Django application with Celery, and its settings. As a program, it sends and checks."""

import json
import os
import sys
import time

from celery import Celery, chord

SECRET_KEY = "test"
INSTALLED_APPS = ["django_celery_results", "django_celery_beat"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.sqlite"}}
# A transaction that reads first fails at once if another process writes.
DATABASES["default"]["OPTIONS"] = {"transaction_mode": "IMMEDIATE", "timeout": 60}
CELERY_BROKER_URL = os.environ["URL"]
CELERY_RESULT_BACKEND = os.environ.get("RESULTS", CELERY_BROKER_URL)
CELERY_TASK_ACKS_LATE = CELERY_TASK_REJECT_ON_WORKER_LOST = True
CELERY_BEAT_SCHEDULE = {"tick": {"task": "note", "schedule": 1, "args": ["tick"]}}

app = Celery("shop")
app.config_from_object("django.conf:settings", namespace="CELERY")


@app.task(name="note")
def note(tag, seconds=0.02):
    run = {"tag": tag, "pid": os.getpid(), "parent": os.getppid(), "at": time.time() * 1000}
    with open("notes", "a") as notes:
        notes.write(json.dumps(run) + "\n")
    time.sleep(seconds)
    return tag


@app.task(name="join")
def join(tags, tag):
    note(tag)
    return tags


def send(tasks, chords, long):
    expected = []
    if long:
        expected.append((note.apply_async(["long", long], queue="calm"), "long"))
        expected.append((note.apply_async(["late"], countdown=long, queue="calm"), "late"))
    for n in range(tasks):
        expected.append((note.delay(f"task-{n}"), f"task-{n}"))
        if n % (tasks // chords) == 0:
            tags = [f"member-{n}-{it}" for it in range(5)]
            expected.append((chord([note.s(it) for it in tags])(join.s(f"body-{n}")), tags))
        time.sleep(0.005)
    print(sum(result.get(300) == value for result, value in expected))


if __name__ == "__main__":
    import django

    django.setup()
    send(*map(int, sys.argv[1:]))
