import asyncio
import os
import sys
import threading
import time
from importlib import import_module

import django

framework = import_module("django_tasks" if django.VERSION < (6, 0) else "django.tasks")
task = framework.task
gate = threading.Event()

if "BROKEN" in os.environ:
    raise RuntimeError("a bad deployment")


class Refused(Exception):
    pass


def plain(path):
    os.mkdir(path)


@task
def add(a, b):
    return a + b


@task
async def double(n):
    await asyncio.sleep(0)
    return 2 * n


@task
async def leave():
    async def inner():
        raise SystemExit(2)

    await asyncio.gather(inner())


loops = []


@task
async def linger(seconds):
    try:
        await asyncio.sleep(seconds)
    finally:
        loops.append(asyncio.get_running_loop())


@task(takes_context=True)
def wait(context, first, rest, text=""):
    gate.wait(30)
    own = context.task_result
    return {"id": own.id, "attempt": context.attempt, "status": own.status, "sum": sum(rest, first)}


@task(takes_context=True)
def fail(context, until):
    if context.attempt < until:
        raise Refused("x" * 20_000)
    return context.attempt


@task
def pass_on():
    time.sleep(0.5)
    return add.using(queue_name="mail").enqueue(1, 2).id


@task
def odd(what):
    if what == "exit":
        sys.exit(3)
    if what == "slow":
        time.sleep(0.5)
    return "x" * 900_000 if what == "huge" else {"set": {1}, "nan": float("nan")}.get(what)
