"""Named tasks: their records, attempts, results and handles, and the inline mode."""

import asyncio
import json
import subprocess
import sys
import threading
import time
from datetime import datetime, timedelta, timezone

import pytest

from ayder import AsyncAyder, Ayder, AyderError, Record
from ayder._cluster import Cluster
from ayder.testing import start_node


@pytest.fixture
def tasks(ayder, name):
    return ayder.tasks(name)


@pytest.fixture
def requests(monkeypatch):
    paths, repeat = [], Cluster._repeat

    def noted(self, call, is_stream):
        paths.append(call.path)
        return repeat(self, call, is_stream)

    monkeypatch.setattr(Cluster, "_repeat", noted)
    return paths


def error_of(handle):
    with pytest.raises(AyderError) as raised:
        handle.result(timeout=20)
    return raised.value


def test_a_handle_has_the_address_of_its_task(tasks):
    handle = tasks.task(name="job")(lambda: None).using(id="a", priority="high").send()

    assert (handle.address, tasks.get(handle.address).id) == ("high:0", "a")


def test_a_task_is_a_record_and_its_result_a_key(ayder, name, tasks):
    @tasks.task(result_ttl=3600)
    def welcome(user, greeting="Hi"):
        tasks.current.txn.add(f"{name}/n")
        for step in range(1000):
            tasks.current.progress(step)
        return f"{greeting} {user} {tasks.current.id}"

    handle = welcome.using(id="u/é(1)", priority="high").send(17)
    stem = "high/0/welcome/u%2F%C3%A9(1)/"
    assert (str(handle), handle.state()) == (f"{name}/{stem}0", "waiting")
    with pytest.raises(AyderError, match="timed_out"):
        handle.result(timeout=0.05)
    with tasks.work():
        assert ayder.tasks(name).handle(str(handle)).result(timeout=20) == "Hi 17 u/é(1)"

    record = next(ayder.tail(f"{name}.high", start="earliest"))
    assert (record.key, record.headers) == ("welcome/u/é(1)", {"task": "welcome"})
    assert record.text() == '{"user":17}'
    assert ayder.keys.get(f"{name}.results/r/{stem}{0:016}").json()["result"] == "Hi 17 u/é(1)"
    assert (handle.state(), handle.progress(), handle.cancel()) == ("done", 999, False)
    assert ayder.keys.get(f"{name}.results/p/{stem}{0:016}").cas <= 3
    assert (ayder.keys.get(f"{name}/n").json(), handle.result(timeout=0)) == (1, "Hi 17 u/é(1)")


def test_a_failing_task_is_dead_with_its_trace_and_can_be_redriven(ayder, name, tasks):
    deaths, is_mended = [], threading.Event()

    def on_dead(args, info, txn):
        deaths.append((args, info.attempts, info.id, info.reason))
        txn.add(f"{name}/dead")

    @tasks.task(attempts=3, backoff=0, on_dead=on_dead, result_ttl=60)
    def fragile(n):
        return n if is_mended.is_set() else 1 / 0

    tasks.send("fragile", {"n": 0}, delay=3600)
    handle = fragile.using(id=7).send(n=1)
    tasks.work(until_empty=True).wait()

    status = handle.status()
    assert (status.state, status.attempts, status.error.code) == ("failed", 3, "task_failed")
    assert ", in fragile\n" in error_of(handle).message
    assert deaths == [({"n": 1}, 3, "7", status.error.message)]
    assert ayder.keys.get(f"{name}/dead").json() == 1
    is_mended.set()
    ayder.queues.redrive(f"{name}.normal", "tasks")
    assert handle.state() == "waiting"
    with tasks.work():
        assert handle.result(timeout=20) == 1


@pytest.mark.parametrize("how", ["raise", "retry", "timeout", "txn"])
def test_each_failure_waits_for_the_task_s_own_backoff(ayder, name, tasks, how):
    @tasks.task(backoff=1000, timeout=0.2)
    def fail():
        run = tasks.current
        {
            "raise": lambda: 1 / 0,
            "retry": run.job.retry,
            "timeout": run.job.aborted.wait,
            "txn": lambda: run.txn.expect(f"{name}/k", 5).add(f"{name}/k"),
        }[how]()

    handle = fail.send()
    tasks.work(until_empty=True).wait()

    pause = ayder.queues.job(f"{name}.normal", "tasks", 0, 0).until - datetime.now(timezone.utc)
    assert 480 < pause.total_seconds() <= 1000
    assert (handle.status().state, handle.status().attempts) == ("waiting", 1)


def test_what_cannot_run_is_dead_with_its_reason(ayder, name, tasks, until):
    runs, header = [], {"task": "known"}
    known = tasks.task(lambda: runs.append(1), name="known", attempts=1)
    stale = tasks.task(lambda: runs.append(2), name="stale", expiry=0.1)
    crashed = known.send()
    lease = {"topic": f"{name}.normal", "group": "tasks", "lease_ms": 100, "wait_ms": 5000}
    for _ in range(2):
        assert ayder.request("POST", "/broker/lease", lease)["messages"]
    handles = [crashed, stale.send(), tasks.send("nobody")]
    bad = [Record("{}"), Record("[]", headers=header), Record("{}", key="k", headers=header)]
    ayder.produce_many(f"{name}.low", [*bad, Record("", headers=header)])
    time.sleep(0.1)

    with tasks.work(unknown_timeout=0.3):
        reasons = [error_of(handle).message for handle in handles]

    assert reasons[0] == "Its worker crashed or lost it in 2 attempts"
    assert reasons[1].startswith("Expired: ") and reasons[2] == "Unknown task nobody"
    dead = [job.reason for job in ayder.queues.jobs(f"{name}.low", "tasks", state="dead")]
    assert [reason[:12] for reason in dead] == ["Not a task: "] * 3 and "its key" in dead[2]
    assert runs == [1]


def test_a_resolver_defines_a_name_once(tasks):
    asked = []

    def resolve(name):
        asked.append(name)
        return tasks.task(lambda n: n + 1, name=name, result_ttl=60)

    handles = tasks.send_many(tasks.prepare("app.add", {"n": n}) for n in range(8))
    tasks.work(resolve=resolve, concurrency=8, until_empty=True).wait()

    assert ([one.result(20) for one in handles], asked) == (list(range(1, 9)), ["app.add"])


def test_sends_with_one_id_run_once_and_are_cancelled_together(tasks):
    runs = []

    @tasks.task(result_ttl=60)
    def index(version):
        runs.append(version)
        return version

    merged = [index.using(id="a").send(version) for version in range(3)]
    dropped = [index.using(id="b").send(version) for version in (8, 9)] + [index.send(7)]
    assert (dropped[0].cancel(), dropped[2].cancel()) == (True, True)
    with tasks.work():
        assert [handle.result(20) for handle in merged] == [2, 2, 2]
        assert [error_of(handle).code for handle in dropped] == ["cancelled"] * 3
        assert index.using(id="b").send(5).result(20) == 5

    assert (runs, merged[0].result(20), dropped[1].state()) == ([2, 5], 2, "cancelled")


def test_a_merged_send_shares_the_cancellation_of_a_released_run(tasks):
    task = tasks.task(lambda: tasks.current.job.release(delay=100), name="later")
    sends = [task.using(id="a").send() for _ in range(2)]
    tasks.work(until_empty=True).wait()
    assert tasks.cancel("later", "a")
    assert [handle.state() for handle in sends] == ["cancelled"] * 2


@pytest.mark.parametrize("has_txn", [False, True])
def test_a_result_that_cannot_be_stored_never_repeats_its_task(ayder, name, tasks, has_txn):
    runs, errors, results = [], [], {"set": {1}, "large": "x" * 20_000_000, "plain": 1}

    def give(kind):
        runs.append(kind)
        if has_txn:
            tasks.current.txn.add(f"{name}/n")
        return results[kind]

    kept, unkept = tasks.task(give, result_ttl=60, backoff=0), tasks.task(give, name="unkept")
    # The key of this one's result is too long, so not even the reason can be stored.
    tasks.task(give, name="é" * 200, result_ttl=60, backoff=0)
    tasks.setup()
    ayder.produce(f"{name}.normal", {"kind": "plain"}, headers={"task": "é" * 200})
    handles = [kept.send("set"), kept.send("large"), unkept.send("plain")]
    tasks.work(until_empty=True, on_error=lambda error, _: errors.append(error.code)).wait()

    assert [error_of(handle).code for handle in handles] == errors == ["result_unavailable"] * 3
    assert [handle.state() for handle in handles] == ["done", "done", "ended"]
    assert len(runs) == 4 and (not has_txn or ayder.keys.get(f"{name}/n").json() == 4)


def test_full_keys_hold_up_neither_a_task_nor_its_on_dead():
    with start_node({"RF_SHARED_ENTRIES": "1"}) as node:
        ayder, dead = node.client, []
        ayder.keys.put("other/key", 1)
        tasks = ayder.tasks("full")
        options = {"result_ttl": 60, "attempts": 1, "on_dead": lambda *_: dead.append(1)}
        invert = tasks.task(lambda n: 1 / n, name="invert", **options)
        handles = [invert.send(1), invert.send(0)]

        tasks.work(until_empty=True, on_error=lambda *_: None).wait()

        assert ([handle.state() for handle in handles], dead) == (["ended"] * 2, [1])


def test_timers_schedules_times_and_transactions(ayder, name, tasks, until):
    runs = []
    note = tasks.task(lambda text: runs.append(text), name="note")
    note.debounce("d", 30, "early")
    note.debounce("d", 0.1, "late")
    note.schedule("s", {"cron": "0 2 * * *", "time_zone": "Europe/Berlin"}, "nightly")
    assert ayder.schedules.get(f"{name}.normal", "note/s").json() == {"text": "nightly"}
    note.unschedule("s")
    later = note.using(at=datetime.now(timezone.utc) + timedelta(hours=1)).send("later")
    assert len({str(note.using(idempotency_key="k").send("once")) for _ in range(2)}) == 1
    with ayder.transact() as txn:
        assert note.using(txn=txn).send("enlisted") is None
    with tasks.work():
        until(lambda: len(runs) == 3)

    assert (sorted(runs), later.state()) == (["enlisted", "late", "once"], "waiting")
    assert ayder.schedules.get(f"{name}.normal", "note/s") is None


@pytest.mark.parametrize("is_created", [False, True])
def test_set_up_keeps_settings_and_forgets_the_results_of_a_deleted_topic(
    ayder, name, tasks, is_created
):
    one = tasks.task(lambda: 1, name="one", result_ttl=60)
    kept, lost = one.send(), one.using(priority="high").send()
    tasks.work(until_empty=True).wait()
    ayder.queues.put(f"{name}.normal", "tasks", max_leased=3)
    ayder.topics.delete(f"{name}.high")
    if is_created:
        ayder.topics.create(f"{name}.high", partitions=1)

    again = ayder.tasks(name).send("one", priority="high")

    assert (str(again), again.state(), kept.result(0)) == (str(lost), "waiting", 1)
    assert ayder.queues.get(f"{name}.normal", "tasks").settings["max_leased"] == 3


def test_set_up_keeps_the_results_of_tasks_that_cannot_run_again(ayder, name, tasks):
    handle = tasks.task(lambda: 1, name="one", result_ttl=60).send()
    tasks.work(until_empty=True).wait()
    place = {"topic": f"{name}.normal", "partition": 0, "before_offset": 1}
    ayder.request("POST", "/broker/delete-before", place)
    ayder.request("DELETE", f"/broker/groups/{name}.normal/tasks")

    tasks.setup()

    assert ayder.queues.get(f"{name}.normal", "tasks").ready == 0
    assert handle.result(0) == 1


def test_only_set_up_needs_admin():
    rights = {"root": ["admin"], "web": ["produce"], "worker": ["consume"]}
    users = {
        user: {"secret": user * 10, **dict.fromkeys(some, ("mail.*",))}
        for user, some in rights.items()
    }
    with start_node({"RF_USERS": json.dumps(users)}) as node:
        root, web, worker = (Ayder(node.url, user * 10).tasks("mail") for user in users)
        runs, errors = [], []
        worker.task(lambda: runs.append(1), name="one", result_ttl=60, backoff=0)
        with pytest.raises(AyderError, match="needs admin once"):
            worker.work().wait()
        with pytest.raises(AyderError, match="forbidden"):
            web.setup()
        root.setup()
        handle = root.handle(str(web.send("one")))
        worker.work(until_empty=True, on_error=lambda error, _: errors.append(error)).wait()

        assert (runs, handle.state()) == ([1], "ended") and "forbidden" in errors[0].message


def test_a_letter_waits_for_a_worker_that_has_its_on_dead(ayder, name, tasks, until):
    def on_dead(args, info, txn):
        calls.append(info.reason)
        assert len(calls) == 2

    calls = []
    handle = tasks.send("theirs")
    ayder.work(f"{name}.normal", "tasks", lambda job, _: job.reject("No"), until_empty=True).wait()
    with tasks.work():
        assert handle.state() == "ended"
        until(lambda: ayder.queues.get(f"{name}.dead", "tasks").delayed)
        tasks.task(lambda: None, name="theirs", on_dead=on_dead)
        until(lambda: ayder.queues.get(f"{name}.dead", "tasks").done)

    assert calls == ["No", "No"]


def test_a_running_task_is_cancelled_or_given_back(tasks, until):
    stuck = tasks.task(lambda: tasks.current.job.aborted.wait(30), name="stuck", result_ttl=60)
    first, second = stuck.using(id=1).send(), stuck.send()
    worker = tasks.work(lease=1)
    until(lambda: first.state() == "running")
    assert first.cancel() and error_of(first).code == "cancelled"
    until(lambda: second.state() == "running")

    worker.stop(timeout=0)

    assert (worker.is_alive, first.state()) == (False, "cancelled")
    assert (second.status().state, second.status().attempts) == ("waiting", 0)


def test_many_sends_take_one_request_and_many_waiters_one_watch(node, name, requests):
    async def main():
        tasks = node.async_client.tasks(name)

        @tasks.task(result_ttl=60)
        async def double(n):
            return 2 * n

        @tasks.task(result_ttl=60)
        def plain():
            return tasks.current.job.attempt

        @tasks.task(attempts=1, timeout=0.05)
        async def endless():
            await asyncio.Event().wait()

        handles = await tasks.send_many(double.using(id=n).prepare(n) for n in range(300))
        assert sum("produce" in path for path in requests) == 1
        async with tasks.work(concurrency=16):
            results = await asyncio.gather(*(handle.result(40) for handle in handles))
            assert await (await plain.send()).result(20) == 1
            with pytest.raises(AyderError, match="task_failed: The handler has not ended"):
                await (await endless.send()).result(20)
        return results

    assert asyncio.run(main()) == list(range(0, 600, 2))
    assert sum("watch=1" in path for path in requests) == 1


def test_inline_tasks_need_no_node(requests):
    tasks, deaths = Ayder().tasks("mail", inline=True), []

    @tasks.task(backoff=3600, result_ttl=1)
    async def flaky(pair):
        tasks.current.progress("half")
        tasks.current.txn.add("a/n")
        return (pair, 1 / (tasks.current.job.attempt - 1))

    doomed = tasks.task(lambda: 1 / 0, name="doomed", on_dead=lambda *all: deaths.append(all[1]))

    handle = flaky.send((1, 2))
    assert (handle.result(), handle.progress()) == ([[1, 2], 1], "half")
    assert tasks.handle(str(handle)).status().attempts == 2
    assert handle.txn._parts() == {"kv": [{"key": "a/n", "op": "add", "by": 1}]}
    assert error_of(tasks.task(lambda: 1, name="unkept").send()).code == "result_unavailable"
    assert error_of(doomed.send()).message == deaths[0].reason and deaths[0].attempts == 5

    async def main():
        other = AsyncAyder().tasks("mail", inline=True)
        task = other.task(lambda: other.current.id, name="own", result_ttl=1)
        await task.schedule("s", 60)
        return await (await task.using(id="x").send()).result()

    assert (asyncio.run(main()), requests) == ("x", [])


def test_mistakes_are_refused_at_once(tasks, requests):
    task = tasks.task(lambda user: None, name="task")
    for words, mistake in (
        ("user", task.send),
        ("JSON", lambda: task.send({1})),
        ("priority", lambda: task.using(priority="urgent")),
        ("'dealy'", lambda: task.using(dealy=1)),
        ("256 bytes", lambda: task.using(id="").send(1)),
        ("not both", lambda: task.using(delay=1, at=datetime.now(timezone.utc))),
        ("no /", lambda: tasks.send("a/b")),
        ("dict", lambda: tasks.send("a", [1])),
        ("defined already", lambda: tasks.task(lambda: None, name="task")),
        ("by name", lambda: tasks.task(lambda *args: None)),
        ("attempts", lambda: tasks.task(lambda: None, attempts=0)),
        ("no handle", lambda: tasks.handle("other/high/0/task//1")),
        ("'queue'", lambda: tasks.work(queue={})),
        ("prepare", lambda: tasks.send_many([{"user": 1}])),
    ):
        with pytest.raises((TypeError, ValueError), match=words):
            mistake()

    assert requests == []


TYPED = """
from ayder import AsyncAyder, Ayder, Transaction
tasks, others = Ayder().tasks("a"), AsyncAyder().tasks("a")
@tasks.task(attempts=2)
def plain(user: int) -> str: return ""
@tasks.task
async def awaited(user: int) -> str: return ""
@others.task()
async def other(user: int) -> str: return ""
async def main(txn: Transaction) -> list[str]:
    plain.using(txn=txn).send(user=1)
    await other.debounce("id", 1, user=1)
    plain.using(id=1).send(user="1")  # wrong
    plain.using(priority="urgent")  # wrong
    plain.using(txn=txn).send(usr=1)  # wrong
    plain.schedule("id", "* * * * *", user="1")  # wrong
    await other.send("1")  # wrong
    awaited.send(1).result() + 1  # wrong
    (await (await other.send(1)).result()) + 1  # wrong
    tasks.send_many([plain.prepare(1)])[0].result() + 1  # wrong
    many = tasks.send_many(awaited.prepare(n) for n in (1, 2))
    return [awaited.send(1).result(), many[0].result(), plain(1), await awaited(1)]
"""


@pytest.mark.parametrize("checker", [("mypy", "--strict"), ("pyright",)], ids=lambda it: it[0])
def test_a_type_checker_sees_wrong_arguments_and_results(checker, tmp_path, monkeypatch):
    (tmp_path / "typed.py").write_text(TYPED)
    monkeypatch.setenv("PYRIGHT_PYTHON_IGNORE_WARNINGS", "1")
    python = ("--pythonpath", sys.executable) if checker == ("pyright",) else ()
    command = [sys.executable, "-m", *checker, *python, "typed.py"]

    output = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path).stdout

    found = {int(line.split(":")[1]) for line in output.splitlines() if " error: " in line}
    assert found == {at for at, it in enumerate(TYPED.split("\n"), 1) if "# wrong" in it}, output


def test_a_first_send_and_its_set_up_share_one_deadline(node, name, monkeypatch):
    ends, attempt, client = [], Cluster._attempt, Ayder(node.url)

    async def slow(self, node, call, end, is_stream):
        if self is client._core:
            ends.append(end)
        await asyncio.sleep(0.1)
        return await attempt(self, node, call, end, is_stream)

    monkeypatch.setattr(Cluster, "_attempt", slow)
    client.tasks(name).send("t")
    assert len(ends) > 15
    assert max(ends) - min(ends) < 1


def test_a_set_keeps_the_retention_that_its_topic_has(ayder, name):
    ayder.request("POST", "/broker/retention", {"topic": f"{name}.dead", "ttl_ms": 5000})

    ayder.tasks(name).setup()

    kept = ayder.request("GET", f"/broker/topics/{name}.dead")["retention"]
    assert kept == {"ttl_ms": 5000, "max_bytes": 2**53 - 1}
