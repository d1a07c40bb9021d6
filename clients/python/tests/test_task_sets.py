"""Throttles, verbs for ids and sets, hooks, and warnings."""

import asyncio
import subprocess
import sys
import time
from contextvars import ContextVar

import pytest

from ayder import TaskCounts
from ayder._log import log


@pytest.fixture
def tasks(ayder, name):
    return ayder.tasks(name)


def test_a_throttle_keeps_its_first_call_until_it_is_cancelled(tasks, until):
    runs = []
    note = tasks.task(lambda n: runs.append(n), name="note", result_ttl=60)
    assert [note.using(priority="low").throttle(7, 60, n) for n in (1, 2)] == [True, False]
    assert (note.state(7), note.cancel(7), note.state(7)) == ("waiting", True, "cancelled")
    note.debounce(8, 60, 3)
    assert (note.state(8), note.cancel(8), note.cancel(8)) == ("waiting", True, False)
    assert note.throttle(7, 0.05, 4)
    with tasks.work():
        until(lambda: note.state(7) == "done", 10)
    assert runs == [4]


def test_a_set_is_counted_paused_emptied_and_retried(tasks):
    fail = tasks.task(lambda: 1 / 0, name="fail", attempts=1)
    fail.send()
    tasks.work(until_empty=True).wait()
    tasks.pause()
    fail.using(priority="high").send()
    fail.throttle(1, 60)
    fail.debounce(2, 60)
    fail.schedule(3, 3600)
    assert tasks.counts() == TaskCounts(waiting=1, scheduled=1, dead=1, is_paused=True)
    assert (tasks.empty(), tasks.retry_dead()) == (3, 1)
    tasks.resume()
    assert tasks.counts() == TaskCounts(waiting=1)
    assert (fail.state(2), fail.state(3), fail.throttle(1, 60)) == ("ended", "waiting", True)


def test_a_success_stays_a_success(tasks):
    invert = tasks.task(lambda n: 1 / n, name="invert", attempts=1)
    unseen, seen = (invert.using(id=id).send(1) for id in "ab")
    tasks.work(until_empty=True).wait()
    assert seen.state() == "ended"
    cancelled, failed = (invert.using(id=id).send(0) for id in "ab")
    assert cancelled.cancel() and seen.state() == "ended"
    tasks.work(until_empty=True).wait()
    states = [it.state() for it in (unseen, seen, cancelled, failed)]
    assert states == ["ended", "ended", "cancelled", "failed"]


def test_concurrency_changes_while_a_worker_runs(tasks, until):
    begun = []
    meet = tasks.task(lambda: begun.append(1) or until(lambda: len(begun) == 3), name="meet")
    with tasks.work() as worker:
        worker.concurrency = 0
        tasks.send_many([meet.prepare()] * 3)
        time.sleep(0.2)
        assert begun == []
        worker.concurrency = 3
        until(lambda: len(begun) == 3, 10)


@pytest.mark.parametrize("inline", [False, True])
def test_hooks_carry_a_context_into_each_kind_of_handler(node, name, inline):
    tasks, user, seen = node.async_client.tasks(name, inline=inline), ContextVar("user"), []

    @tasks.around_send
    def stamp(send):
        send.headers.update(user=send.name.upper(), task="other")
        yield

    @tasks.around_run
    def enter(run):
        token = user.set(run.job.headers["user"])
        try:
            yield
        except KeyError as error:
            seen.append(error.args[0])  # The task fails all the same.
        finally:
            user.reset(token)

    async def fail():
        raise KeyError(user.get())

    async def main():
        for label, function in {
            "a": fail,
            "b": lambda: fail(),
            "c": lambda: {}[user.get()],
        }.items():
            last = tasks.task(
                function, name=label, attempts=1, on_dead=lambda *_: seen.append(user.get())
            )
        await tasks.send_many(map(tasks.prepare, "ab"))
        await last.throttle(1, 0)
        if not inline:
            await tasks.work(until_empty=True).wait()

    asyncio.run(main())
    assert sorted(seen) == list("AABBCC")


def test_a_far_delay_warns_once(tasks, caplog):
    tasks.send("fine", delay=6 * 86400)
    for _ in range(2):
        tasks.send("odd", delay=8 * 86400)
    log.flush()
    assert caplog.text.count("use a timer") == 1


def test_a_program_that_leaves_its_worker_is_warned(node, name):
    program = f"import ayder; ayder.Ayder({node.url!r}).tasks({name!r}).work()"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert (done.returncode, done.stderr.count("has not waited")) == (0, 1)
