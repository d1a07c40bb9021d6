"""One call of a task set, for task-failures.test.ts. Usage: task_calls.py URL SET VERB JSON"""

import dataclasses
import json
import logging
import re
import sys
from datetime import datetime

from ayder import Ayder

url, name, verb, given = sys.argv[1:]
logging.getLogger("ayder").addHandler(logging.NullHandler())
tasks = Ayder(url).tasks(name)


def on_dead(args, death, txn):
    txn.add(f"{name}/deaths")


@tasks.task(attempts=3, backoff=0, result_ttl=600, progress_ttl=60, on_dead=on_dead)
def job(n=0, fails=0, pause=None, fire=False):
    run = tasks.current
    run.progress(n)
    if fire and run.job.offset < 5:
        Ayder(url).schedules.run(run.job.topic, "job/s")
    if pause:
        run.job.retry("No password", delay=pause / 1000)
    elif run.job.attempt <= fails:
        raise ValueError("No password")
    return n


def shown(value):
    """In JavaScript's spelling."""
    fields = {it.name: getattr(value, it.name) for it in dataclasses.fields(value)}
    times = {f"{key}Ms": it for key, it in fields.items() if isinstance(it, datetime)}
    fields |= {key: round(it.timestamp() * 1000) for key, it in times.items()}
    return {key: it for key, it in fields.items() if not isinstance(it, datetime | None)}


def snake(word):
    return re.sub("[A-Z]", lambda it: "_" + it[0].lower(), word)


OWN = {
    "work": lambda: tasks.work(until_empty=True).wait(),
    "send": lambda args, **more: str(tasks.send("job", args, **more)),
    "schedule": lambda args, **more: job.using(**more).schedule("s", 3600, **args),
    "unschedule": lambda **more: job.using(**more).unschedule("s"),
}
args = json.loads(given)
options = args.pop() if args and isinstance(args[-1], dict) else {}
call = OWN.get(verb) or getattr(tasks, snake(verb))
print(json.dumps(call(*args, **{snake(key): it for key, it in options.items()}), default=shown))
