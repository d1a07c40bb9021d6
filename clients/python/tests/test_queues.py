"""Dead, expired, postponed, merged and cancelled jobs, and priorities."""

import asyncio
import threading
import time

import pytest

from ayder import Record
from ayder.testing import start_node


@pytest.mark.parametrize(
    ("settings", "state", "kept"), [({}, "settled", 0), ({"dead_letter": None}, "dead", 1)]
)
def test_a_dead_job_has_its_stack_trace_and_comes_back(ayder, name, settings, state, kept):
    def fail(job, _):
        raise ValueError("x" * 9000)

    place = ayder.produce(name, "bad", key="k", headers={"task": "mail"})
    ayder.work(name, "q", fail, queue={"max_attempts": 1, **settings}, until_empty=True).wait()

    [dead] = ayder.queues.jobs(name, "q", state="dead", key="k")
    assert (dead.key, dead.text(), dead.attempts, dead.headers["task"]) == ("k", "bad", 1, "mail")
    assert dead.reason == "ValueError: ".ljust(1000, "x") and ", in fail\n" in dead.stack_trace
    assert [(one.group, one.dead_kept) for one in ayder.queues.list(name)] == [("q", kept)]
    assert ayder.queues.job(name, "q", place.partition, place.offset).state == state
    assert ayder.queues.redrive(name, "q").count == 1
    again = ayder.queues.job(name, "q", place.partition, place.offset)
    assert (again.state, again.text()) == ("ready", "bad")


@pytest.mark.parametrize("limit", [None, 20])
def test_last_attempts_run_one_at_a_time_beside_the_rest(ayder, name, until, limit):
    ayder.queues.put(name, "q", backoff=[0], timeout=limit, max_attempts=3)
    ayder.produce_many(name, range(12))
    ayder.request(
        "POST", "/broker/lease", {"topic": name, "group": "q", "limit": 3, "lease_ms": 100}
    )
    until(lambda: ayder.queues.get(name, "q").leased == 0)
    running, seen = [], []

    def handle(job, _):
        running.append(job.attempt)
        time.sleep(0.1)
        seen.append((job.attempt, list(running)))
        running.remove(job.attempt)

    ayder.work(name, "q", handle, concurrency=8, until_empty=True).wait()

    assert sorted(attempt for attempt, _ in seen) == [1] * 9 + [2] * 3
    assert max(together.count(2) for _, together in seen) == 1
    assert any({1, 2} == set(together) for _, together in seen)


def test_until_empty_waits_while_max_leased_is_full(ayder, name):
    ayder.queues.put(name, "q", max_leased=1, backoff=[0])
    ayder.produce_many(name, range(3))
    ayder.request("POST", "/broker/lease", {"topic": name, "group": "q", "lease_ms": 700})
    seen = []

    ayder.work(name, "q", lambda job, _: seen.append(job.json()), until_empty=True).wait()

    assert sorted(seen) == [0, 1, 2]


def test_a_job_is_dead_if_its_txn_names_no_valid_topic(ayder, name):
    ayder.produce(name, 1)

    options = {"queue": {"backoff": [0]}, "until_empty": True}
    ayder.work(name, "q", lambda _, txn: txn.produce("no topic!", 1), **options).wait()

    assert [dead.attempts for dead in ayder.queues.jobs(name, "q", state="dead")] == [1]


def test_an_expired_job_with_a_time_limit_is_not_starved_by_a_backlog(ayder, name, until):
    ayder.queues.put(name, "q", backoff=[0], timeout=20)
    ayder.produce(name, "crashed")
    ayder.request("POST", "/broker/lease", {"topic": name, "group": "q", "lease_ms": 700})
    ayder.produce_many(name, range(5000))
    seen = []

    def handle(job, _):
        time.sleep(0.05 + job.offset % 5 / 100)
        seen.append(job.text())

    with ayder.work(name, "q", handle, concurrency=8):
        until(lambda: "crashed" in seen, 15)


def test_an_expired_job_does_not_wait_for_a_running_one(ayder, name, until):
    ayder.queues.put(name, "q", backoff=[0])
    ayder.produce(name, "crashed")
    ayder.request("POST", "/broker/lease", {"topic": name, "group": "q", "lease_ms": 1000})
    ayder.produce(name, "slow")
    ends = []

    def handle(job, _):
        until(lambda: job.text() == "crashed" or ends)
        ends.append((job.text(), job.attempt))

    with ayder.work(name, "q", handle, concurrency=4, lease=1):
        until(lambda: len(ends) == 2)

    assert ends == [("crashed", 2), ("slow", 1)]


def test_a_release_postpones_a_job_without_an_attempt(ayder, name, until):
    ayder.produce(name, 1)
    runs, outcomes = [], []

    def handle(job, _):
        runs.append((job.attempt, time.monotonic()))
        if len(runs) < 3:
            job.release(delay=0.2)

    with ayder.work(name, "q", handle, on_settled=lambda _, outcome: outcomes.append(outcome)):
        until(lambda: len(outcomes) == 3)

    assert [attempt for attempt, _ in runs] == [1, 1, 1] and runs[2][1] - runs[0][1] > 0.39
    assert outcomes == ["released", "released", "acked"]


def test_a_list_of_topics_is_served_in_order(ayder, name):
    topics, seen = [f"{name}.{level}" for level in ("high", "normal", "low")], []
    for topic in reversed(topics):
        ayder.produce_many(topic, range(50))

    def handle(job, txn):
        seen.append(job.topic)
        if job.json() % 10 == 0:
            txn.add(f"{name}/n")

    ayder.work(topics, "q", handle, until_empty=True).wait()

    assert seen == [topic for topic in topics for _ in range(50)]
    assert ayder.keys.get(f"{name}/n").json() == 15
    assert [ayder.queues.get(topic, "q").done for topic in topics] == [50] * 3


def test_weights_starve_no_topic(ayder, name):
    weights, seen = {f"{name}.a": 4, f"{name}.b": 1}, []
    for topic in weights:
        ayder.produce_many(topic, range(100))

    ayder.work(
        weights, "q", lambda job, _: seen.append(job.topic), prefetch=0, until_empty=True
    ).wait()

    assert len(seen) == 200 and 2 < seen[:100].count(f"{name}.b") < 45


def test_jobs_that_were_leased_ahead_yield(ayder, name, monkeypatch):
    # Without the poll of the higher queue, the worker would now work off all that it holds.
    monkeypatch.setattr("ayder._worker.AHEAD_SECONDS", 30)
    monkeypatch.setattr("ayder._worker.WAITING_SECONDS_MAX", 30)
    high, low, seen = f"{name}.high", f"{name}.low", []
    ayder.produce_many(low, range(300))

    def handle(job, _):
        seen.append(job.topic)
        if len(seen) == 140:
            ayder.produce(high, 1)
            while ayder.queues.get(high, "q").leased == 0:
                assert not job.aborted.wait(0.01)
            time.sleep(0.2)

    ayder.work([high, low], "q", handle, timeout=5, lease=8, until_empty=True).wait()

    assert (seen.index(high), len(seen)) == (140, 301)


def test_until_empty_waits_for_the_rate_of_any_queue(ayder, name):
    topics, seen = [f"{name}.a", f"{name}.b"], []
    ayder.queues.put(topics[0], "q", rate=(1, 0.3))
    ayder.produce_many(topics[0], range(3))

    ayder.work(topics, "q", lambda job, _: seen.append(job.json()), until_empty=True).wait()

    assert sorted(seen) == [0, 1, 2]


@pytest.mark.parametrize("topics", [[], ["a", "a"], {"a": 0}, {"a": 1.5}, {"a"}, [1]])
def test_bad_topics_are_refused_at_once(ayder, topics):
    with pytest.raises((TypeError, ValueError), match=r"topic|weight"):
        ayder.work(topics, "q", print)


def test_a_queue_coalesces_limits_and_is_emptied(ayder, name):
    ayder.queues.put(name, "q", order="key", coalesce=True, max_leased=1)
    ayder.produce_many(name, [Record(n, key=n % 2) for n in range(10)])
    seen = []

    def handle(job, _):
        seen.append((job.json(), ayder.queues.get(name, "q").leased))

    ayder.work(name, "q", handle, concurrency=4, until_empty=True).wait()

    status = ayder.queues.get(name, "q")
    assert (sorted(seen), status.merged) == ([(8, 1), (9, 1)], 8)
    assert (status.settings["coalesce"], status.settings["max_leased"]) == (True, 1)
    ayder.produce_many(name, range(10_500))
    assert (ayder.queues.empty(name, "q").count, ayder.queues.get(name, "q").ready) == (10_500, 0)


@pytest.mark.parametrize("is_coroutine", [False, True])
def test_a_cancelled_job_is_told_and_stores_nothing(node, name, is_coroutine):
    began, ends, errors = threading.Event(), [], []

    def function(job, txn):
        txn.add(f"{name}/n")
        began.set()
        job.aborted.wait(30)

    async def coroutine(job, txn):
        txn.add(f"{name}/n")
        began.set()
        await asyncio.Event().wait()

    async def main():
        ayder = node.async_client
        await ayder.produce(name, 1, key="k")
        worker = ayder.work(
            name,
            "q",
            coroutine if is_coroutine else function,
            lease=1,
            until_empty=True,
            on_settled=lambda job, outcome: ends.append((job.is_cancelled, outcome)),
            on_error=lambda *error: errors.append(error),
        )
        await asyncio.to_thread(began.wait, 30)
        assert (await ayder.queues.cancel(name, "q", key="k")).cancelled == 1
        await worker.wait()

    asyncio.run(main())

    status = node.client.queues.get(name, "q")
    assert (ends, errors, node.client.keys.get(f"{name}/n")) == ([(True, "cancelled")], [], None)
    assert (status.ready, status.leased, status.delayed, status.dead) == (0, 0, 0, 0)


def follow_up(ayder, name):
    runs = []

    def handle(job, txn):
        runs.append(job.attempt)
        txn.produce(f"{name}.a", 1).schedule(f"{name}.b", "later", every=3600)

    ayder.topics.create(name)
    ayder.produce(name, 1)
    ayder.work(name, "q", handle, queue={"backoff": [0]}, until_empty=True).wait()
    return runs


def test_the_missing_topics_of_a_txn_are_created(ayder, name):
    assert follow_up(ayder, name) == [1]
    assert sum(map(len, ayder.topics.get(f"{name}.a").partitions)) == 1
    assert len(list(ayder.schedules.list(f"{name}.b"))) == 1


def test_a_job_is_dead_if_its_topic_may_not_be_created(name):
    with start_node({"RF_AUTO_CREATE_TOPICS": 0}) as node:
        assert follow_up(node.client, name) == [1]
        [dead] = node.client.queues.jobs(name, "q", state="dead")
        assert f"topic_not_found: Topic {name}." in dead.reason


def test_a_handler_that_is_overdue_keeps_its_place(ayder, name, until):
    ayder.produce(name, 1)
    steps = []

    def slow(job, _):
        steps.append("begins")
        time.sleep(0.5)
        steps.append("ends")

    with ayder.work(name, "q", slow, timeout=0.05, queue={"max_attempts": 2, "backoff": [0]}):
        until(lambda: len(steps) == 4)

    assert steps == ["begins", "ends"] * 2


def test_a_handler_that_hangs_loses_its_place_after_a_lease(ayder, name, until):
    ayder.produce(name, 1)
    attempts, over = [], threading.Event()

    def hang(job, _):
        attempts.append(job.attempt)
        over.wait(60)

    with ayder.work(name, "q", hang, timeout=0.05, lease=1, queue={"backoff": [0]}):
        until(lambda: len(attempts) > 1)
    over.set()

    assert attempts[:2] == [1, 2]


def test_a_worker_says_whether_it_is_alive(ayder, name, until):
    with ayder.work(name, "q", print) as worker:
        assert worker.is_alive
    failed = ayder.work(name, "missing", print, queue=False)

    assert not worker.is_alive and until(lambda: not failed.is_alive)


def test_stack_traces_yield_to_a_small_limit_on_requests():
    def fail(job, _):
        raise ValueError("行" * 600)

    with start_node({"RF_BODY_BYTES_MAX": 4096, "RF_RECORD_BYTES_MAX": 4096}) as node:
        node.client.produce("t", 1)
        node.client.work("t", "q", fail, queue={"max_attempts": 1}, until_empty=True).wait()

        [dead] = node.client.queues.jobs("t", "q", state="dead")
        assert (dead.reason, dead.stack_trace) == ("ValueError: " + "行" * 600, None)
