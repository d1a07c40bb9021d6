"""What the application around the client does: forks, log handlers, signal handlers, its exit."""

import subprocess
import sys

import pytest

from ayder import Ayder

HEAD = """
import asyncio, atexit, logging, multiprocessing, os, signal, time
from ayder import *
ayder = Ayder(url, timeout=20)
"""

DJANGO = """
import django, tempfile, threading
from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings
folder = tempfile.TemporaryDirectory()
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{folder.name}/db"}
settings.configure(DATABASES={"default": database})
django.setup()
from django.db import connection
def query(*_):
    connection.cursor().execute("select 1")
    done.append(1)
    connection.connection.close()  # As when the server goes away.
async def coroutine(job, txn):
    await sync_to_async(query)()
done, options = [], {"until_empty": True, "queue": {"max_attempts": 1}}
ayder.produce_many(name, range(10))
"""

PROGRAMS = {
    "a handler's child ends at its first SIGTERM": """
def handler(job, txn):
    fork = multiprocessing.get_context("fork")
    ready = fork.Event()
    child = fork.Process(target=lambda: ready.set() or time.sleep(50))
    while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        time.sleep(0.01)
    child.start(), ready.wait(), child.terminate(), child.join()
    print(child.exitcode == -signal.SIGTERM)
ayder.produce(name, 1)
ayder.work(name, "q", handler, until_empty=True).wait()
""",
    "a log handler may call the client, and raise": """
class Shipper(logging.Handler):
    def emit(self, record):
        ayder.keys.add(f"{name}/lines")
        raise OSError
logging.getLogger().addHandler(Shipper())
ayder.produce_many(name, [1, 2])
ayder.work(name, "q", lambda *_: 1 / 0, until_empty=True, queue={"max_attempts": 1}).wait()
while (lines := ayder.keys.get(f"{name}/lines")) is None or lines.json() < 2:
    time.sleep(0.01)
print(True)
""",
    "a slow log handler gets every message before the wait ends": """
class Slow(logging.Handler):
    def emit(self, record):
        time.sleep(0.1)
        lines.append(record)
lines = []
logging.getLogger().addHandler(Slow())
ayder.produce_many(name, range(30))
ayder.work(name, "q", lambda *_: 1 / 0, until_empty=True, queue={"max_attempts": 1}).wait()
print(len(lines) == 30)
""",
    "a fork during the first request": """
worker = ayder.work(name, "q", print)
for _ in range(4):
    time.sleep(0.02)
    if os.fork() == 0:
        os._exit(ayder.keys.add(f"{name}/n") and 0)
print([os.wait()[1] for _ in range(4)] == [0] * 4)
worker.stop()
""",
    "a fork that runs no hooks, as uWSGI's": """
import ctypes
ayder.queues.put(name, "q", max_attempts=1)
worker = ayder.work(name, "q", lambda *_: 1 / 0)
ayder.produce(name, 1)
while ayder.queues.get(name, "q").dead == 0:
    time.sleep(0.01)
worker.stop()
time.sleep(0.2)
if ctypes.PyDLL(None).fork() == 0:
    errors = []
    ayder.produce(name, 2)
    note = lambda error, _: errors.append(error)
    ayder.work(name, "q", lambda *_: 1 / 0, until_empty=True, on_error=note).wait()
    os._exit(len(errors) - 1)
print(os.wait()[1] == 0)
""",
    "a call ends although the client's thread hangs": """
from ayder._runtime import runtime
runtime().loop.call_soon_threadsafe(time.sleep, 40)
def ends(call):
    try:
        call()
    except AyderError as error:
        return error.code == "unreachable" and error.is_outcome_unknown
blocking, other = Ayder(url, timeout=0.1), AsyncAyder(url, timeout=0.1)
print(ends(lambda: blocking.produce(name, 1)) and ends(lambda: asyncio.run(other.keys.get("a/b"))))
""",
    "a signal's stop has the worker's time limit, and the handler is told": """
def endless(job, txn):
    while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        time.sleep(0.01)
    os.kill(os.getpid(), signal.SIGTERM)
    told.append(job.stopping.wait(20))
    time.sleep(60)
told = []
ayder.produce(name, 1)
ayder.work(name, "q", endless, stop_timeout=0.5).wait()
print(told == [True] and ayder.queues.get(name, "q").ready == 1)
""",
    "Django's connections are renewed for functions, coroutines and callbacks": DJANGO
    + """
async def main():
    await AsyncAyder(url).work(name, "b", coroutine, **options).wait()
ayder.work(name, "a", query, on_settled=query, **options).wait()
asyncio.run(main())
print(len(done) == 30)
""",
    "Django's busy thread delays no coroutine": DJANGO
    + """
async def pure(job, txn):
    done.append(1)
async def main():
    busy = asyncio.create_task(sync_to_async((over := threading.Event()).wait)())
    await AsyncAyder(url).work(name, "q", pure, timeout=1, **options).wait()
    over.set(), await busy
asyncio.run(main())
print(len(done) == 10)
""",
    "Django's view starts a worker that outlives it": DJANGO
    + """
async def view():
    return AsyncAyder(url).work(name, "q", coroutine, **options)
async def main():
    await (await sync_to_async(async_to_sync(view))()).wait()
asyncio.run(main())
print(len(done) == 10)
""",
    "connections are kept beside many idle workers": """
import sys
workers = [ayder.work(name, f"q{n}", print) for n in range(40)]
while sum(one.waiting_workers for one in ayder.queues.list(name)) < 40:
    time.sleep(0.05)
opened = []
sys.addaudithook(lambda event, _: event == "socket.connect" and opened.append(event))
for _ in range(100):
    ayder.keys.get(f"{name}/k")
print(len(opened) < 10)
""",
    "a name is resolved at the exit": """
ayder.produce(name, 1)
other = Ayder(url.replace("127.0.0.1", "localhost"))
atexit.register(lambda: print(other.keys.add(f"{name}/n") == 1))
""",
    "waits that overlap leave no signal handler": """
async def main():
    one, other = (AsyncAyder(url).work(name, group, print) for group in "ab")
    waits = asyncio.gather(one.wait(), other.wait())
    await one.stop(), await other.stop()
    print(await waits == [False, False] and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL)
asyncio.run(main())
""",
    "a signal reaches the application, and the wait ends after all workers": """
seen = []
signal.signal(signal.SIGINT, lambda *_: seen.append("signal"))
own = signal.getsignal(signal.SIGINT)
def slow(job, txn):
    while signal.getsignal(signal.SIGINT) is own:
        time.sleep(0.01)
    os.kill(os.getpid(), signal.SIGINT)
    time.sleep(2.5)
    seen.append("job")
ayder.produce(name, 1)
ayder.work(name, "q", slow)
print(ayder.work(f"{name}.idle", "q", print).wait() and seen == ["signal", "job"])
""",
}


@pytest.mark.parametrize("case", PROGRAMS)
def test_a_program(node, name, case):
    program = f"url, name = {node.url!r}, {name!r}" + HEAD + PROGRAMS[case]
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=45)
    assert done.stdout == b"True\n", done.stderr.decode()


@pytest.mark.parametrize("token", ["", " ", "a\rb", "a\0b", None])
def test_a_token_that_cannot_be_sent_is_refused(token):
    with pytest.raises(TypeError):
        Ayder(token=token)


@pytest.mark.parametrize("has_paused_key", [False, True])
def test_until_empty_does_not_wait_out_a_rate_for_nothing(ayder, name, has_paused_key):
    ayder.queues.put(name, "q", rate=(2, 3600), order="key")
    ayder.produce_many(name, [1, 2])
    if has_paused_key:
        ayder.queues.pause(name, "q", key="k")
        ayder.produce(name, 3, key="k")
    done = []

    ayder.work(name, "q", lambda job, _: done.append(job.json()), until_empty=True).wait()

    assert sorted(done) == [1, 2]
