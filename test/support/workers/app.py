"""The application that the tests of `ayder-worker` serve: `app.mjs` in Python."""

import asyncio
import ctypes
import itertools
import json
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from contextvars import ContextVar

from ayder import Ayder

if os.path.exists("broken"):
    raise RuntimeError("The application is broken")

SET = os.environ["SET"]
ayder = Ayder(nodes=os.environ["NODES"].split(","), token="dev")
tasks, second = ayder.tasks(SET), ayder.tasks(f"{SET}-other")
context = ContextVar("hooks", default=())
kept = []


def note(event, **more):
    with open("notes", "a") as notes:
        notes.write(json.dumps({"event": event, "pid": os.getpid(), **more}) + "\n")


class Later:
    def __await__(self):
        return asyncio.sleep(0, second).__await__()


other = Later()


def crash():
    print("The port is taken", file=sys.stderr, flush=True)
    os._exit(1)


def startup():
    note("startup", tag=(role := os.environ["AYDER_WORKER_ROLE"]))
    # As a framework does.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(9))
    if "CRASH_MS" in os.environ and role == "child":
        threading.Timer(int(os.environ["CRASH_MS"]) / 1000, crash).start()


def shutdown():
    time.sleep(int(os.environ.get("SHUTDOWN_MS", "0")) / 1000)
    note("shutdown")


def on_dead(args, death, txn):
    note("dead", tag=args["tag"], reason=death.reason, attempt=death.attempts, hooks=context.get())
    txn.add(f"{SET}/dead-{args['tag']}")


def define(name, handler, **options):
    """Every task notes its beginning, and counts its tag in its transaction."""

    def noted(tag, program=False, **args):
        pid = subprocess.Popen(["sleep", "600"]).pid if program else None
        note("begun", tag=tag, attempt=tasks.current.job.attempt, program=pid, hooks=context.get())
        tasks.current.txn.add(f"{SET}/{tag}")
        return handler(tag, **args)

    options.setdefault("attempts", int(os.environ.get("ATTEMPTS", "1")))
    return tasks.task(noted, name=name, backoff=0.01, result_ttl=600, on_dead=on_dead, **options)


def hold(tag, next=None):
    if next:
        tasks.current.progress({"next": next})
        quick.using(txn=tasks.current.txn).send(next)
    while not os.path.exists(f"open-{tag}"):
        time.sleep(0.025)
    return {"é": [tag, None]}


def tidy(tag):
    """Waits for its notice, and returns normally when the test lets it."""
    tasks.current.job.aborted.wait()
    note("notice", tag=tag)
    hold(tag)


def sleep(tag):
    try:
        time.sleep(600)
    finally:
        note("notice", tag=tag)


@second.task(name="relay")
def relay(tag):
    time.sleep(0.5)
    quick.send(tag)


def block(_, ms):
    """Sleeps without releasing the GIL."""
    end = time.monotonic() + ms / 1000
    while (left := end - time.monotonic()) > 0:
        ctypes.PyDLL(None).usleep(int(left * 1e6))


def spin(_):
    """Loops in C, so that no other thread and no signal handler runs."""
    sum(itertools.repeat(0))


def throw(_, next):
    quick.using(txn=tasks.current.txn).send(next)
    raise RuntimeError("No such address")


def exhaust(_):
    resource.setrlimit(resource.RLIMIT_DATA, (384 << 20, 384 << 20))
    return [b"x" * (64 << 20) for _ in range(16)]


quick = define("quick", lambda _: None)
define("hold", hold)
define("block", block)
define("spin", spin)
define("overrun", spin, timeout=1.5)
define("tidy", tidy)
define("tidy-late", tidy, timeout=0.3, attempts=2)
define("sleep", sleep, timeout=0.3)
define("uncaught", lambda tag: throw(tag, "never"))
define("exit", lambda _: os._exit(3), attempts=2)
define("kill", lambda _: os.kill(os.getpid(), signal.SIGKILL))
define("throw", throw)
define("grow", lambda _: kept.append(b"x" * (200 << 20)))
define("exhaust", exhaust)
define("throttle", lambda _, id, ms, next: quick.throttle(id, ms / 1000, next))
define("cancel", lambda _, id: tasks.cancel("quick", id))
define("state", lambda _, id: tasks.state("quick", id))


def add_hooks(hook):
    @tasks.around_send
    def around_send(send):
        send.headers["via"] = f"{send.headers.get('via', '')}/{hook}"
        yield

    @tasks.around_run
    def around_run(run):
        kind = "dead " if run.is_on_dead else ""
        seen = f"{hook} {kind}{run.name}{run.job.headers.get('via', '')}"
        token = context.set((*context.get(), seen))
        try:
            yield
        finally:
            context.reset(token)


# The client of 0.6.0 has no hooks.
if hasattr(tasks, "around_run"):
    add_hooks("outer")
    add_hooks("inner")
