"""The client under gevent and eventlet, whenever they patch."""

import subprocess
import sys
from pathlib import Path

import pytest

PATCHES = {
    "gevent": "import gevent as green, gevent.monkey; gevent.monkey.patch_all({})",
    "eventlet": "import eventlet as green; green.monkey_patch({})",
}
IMPORT = "from ayder import Ayder, AsyncAyder; ayder = Ayder(url, lambda: token)"
USE = """
early = []
ayder.produce(f"{name}.early", 1)
worker = ayder.work(f"{name}.early", "q", lambda job, _: early.append(job.json()))
while not early: ayder.keys.get("a/b")
"""
ORDERS = {
    "before the import": "{patch}\n{imports}\n{use}",
    "after the import": "{imports}\n{patch}\n{use}",
    "beside a running worker": "{imports}\n{use}\n{patch}",
    "without threads": "{partly}\n{imports}\n{use}",
}

CHECKS = """
import asyncio, os, signal, threading, time

def until(condition):
    while not condition():
        time.sleep(0.01)

ayder.produce(f"{name}.early", 2)
assert asyncio._get_running_loop() is None
until(lambda: early == [1, 2])

# Each of these waits ends only if other greenlets run meanwhile.
ayder.queues.put(name, "idle")
leased = []
poll = {"topic": name, "group": "idle", "wait_ms": 20_000}
for _ in range(20):
    green.spawn(lambda: leased.append(ayder.request("POST", "/broker/lease", poll)["count"]))
until(lambda: ayder.queues.get(name, "idle").waiting_workers == 20)
ayder.produce_many(name, range(20))
until(lambda: leased == [1] * 20)
green.spawn(os.kill, os.getpid(), signal.SIGTERM)
assert worker.wait()

seen = []
def handler(job, txn):
    seen.append((asyncio._get_running_loop(), threading.get_native_id() == os.getpid()))
    job.stopping.wait()
with ayder.work(name, "q", handler, concurrency=20):
    until(lambda: len(seen) == 20)
assert set(seen) == {(None, has_green_threads)}, seen

# A new connection needs no greenlet, or a task that never yields would lose its lease.
import ctypes
from ayder._runtime import runtime
reply = runtime().submit(Ayder(url, token)._core.get("/health"))
while not reply.done():
    ctypes.CDLL(None).usleep(10_000)
reply.result()

# A wake-up that is lost costs half a second, so these would take minutes.
for _ in range(300):
    ayder.keys.get("a/b")
assert asyncio.run(AsyncAyder(url, token).keys.add(f"{name}/n")) == 1

if (child := os.fork()) == 0:
    if green.__name__ == "eventlet":
        green.hubs.use_hub()  # As Gunicorn does.
    os._exit(ayder.keys.add(f"{name}/n"))
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 2
print(ayder.keys.add(f"{name}/n"))
"""


@pytest.mark.parametrize("order", ORDERS)
@pytest.mark.parametrize("library", PATCHES)
def test_a_patched_program(node, name, library, order):
    patch, partly = (PATCHES[library].format(it) for it in ("", "thread=False"))
    given = (node.url.replace("127.0.0.1", "localhost"), node.token, name, "threads" not in order)
    program = f"url, token, name, has_green_threads = {given!r}\n"
    program += ORDERS[order].format(patch=patch, partly=partly, imports=IMPORT, use=USE) + CHECKS

    done = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=45)

    assert done.stdout == b"3\n", done.stderr.decode()


# The tests that wait for an abort, a stop or a time limit.
FILES = ("test_handlers.py", "test_queues.py", "test_tasks.py")
CHOSEN = "stop or cancelled or timeout or time_limit or lease"


@pytest.mark.parametrize("imports", ["", "import ayder"])
@pytest.mark.parametrize("library", PATCHES)
def test_aborts_stops_and_time_limits_in_a_patched_program(library, imports):
    arguments = ["-q", "-x", "-p", "no:cacheprovider", "-k", CHOSEN, *FILES]
    program = f"{imports}\n{PATCHES[library].format('')}\n"
    program += f"import pytest; raise SystemExit(pytest.main({arguments!r}))"

    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, timeout=200, cwd=Path(__file__).parent
    )

    assert done.returncode == 0, done.stdout.decode()[-4000:] + done.stderr.decode()[-2000:]
