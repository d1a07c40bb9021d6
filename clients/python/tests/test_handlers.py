"""Workers and consumers, with functions and with coroutines."""

import asyncio
import threading
import time
from contextlib import suppress
from functools import partial

import pytest

from ayder import AsyncAyder, AyderError, Record


def test_a_worker_stores_each_job_s_transaction_once_and_gives_up_bad_jobs(ayder, name):
    ayder.produce_many(name, [*range(1, 201), "raises", "rejects"])

    def handle(job, txn):
        txn.add(f"{name}/sum", 1000 if job.text().isalpha() else job.json())
        if job.text() == "rejects":
            job.reject("no number")
        elif job.text() == "raises":
            raise StopIteration("bad")

    queue = {"max_attempts": 2, "backoff": [0], "dead_letter": f"{name}.dead"}
    ayder.work(name, "q", handle, concurrency=4, queue=queue, until_empty=True).wait()

    assert ayder.keys.get(f"{name}/sum").json() == 20100
    letters = ayder.tail(f"{name}.dead", start="earliest")
    reasons = {next(letters).headers["reason"] for _ in range(2)}
    assert reasons == {"no number", "StopIteration: bad"}
    assert ayder.queues.redrive(name, "q").count == 2


def test_until_empty_works_off_the_jobs_of_one_key_in_order(ayder, name):
    ayder.produce_many(name, [Record(n, key="k") for n in range(30)])
    seen = []
    options = {"concurrency": 4, "queue": {"order": "key"}, "until_empty": True}

    ayder.work(name, "q", lambda job, _: seen.append(job.json()), **options).wait()

    assert seen == list(range(30))


def test_a_lease_outlasts_a_function_that_blocks(ayder, name):
    ayder.produce(name, 1)
    attempts = []

    def slow(job, _):
        time.sleep(3)
        attempts.append((job.attempt, job.aborted.is_set()))

    ayder.work(name, "q", slow, concurrency=2, queue={"lease": 1}, until_empty=True).wait()

    assert attempts == [(1, False)]


def test_a_lease_outlasts_a_coroutine_that_blocks_its_loop(node, name):
    attempts = []

    async def slow(job, txn):
        time.sleep(3)
        attempts.append(job.attempt)
        txn.add(f"{name}/n")

    async def main():
        await node.async_client.produce(name, 1)
        options = {"concurrency": 2, "queue": {"lease": 1}, "until_empty": True}
        await node.async_client.work(name, "q", slow, **options).wait()

    asyncio.run(main())

    assert (attempts, node.client.keys.get(f"{name}/n").json()) == ([1], 1)


def test_a_handler_that_is_too_slow_fails_and_stores_nothing(ayder, name, until):
    ayder.produce(name, 1)
    aborted = []

    def stuck(job, txn):
        txn.add(f"{name}/n")
        aborted.append(job.aborted.wait(30))

    with ayder.work(name, "q", stuck, timeout=0.2, queue={"max_attempts": 1}):
        until(lambda: aborted and ayder.queues.get(name, "q").dead == 1)

    assert (aborted, ayder.keys.get(f"{name}/n")) == ([True], None)


def test_a_stop_with_a_timeout_gives_the_job_back_without_an_attempt(ayder, name):
    ayder.produce(name, 1)
    began, attempts = threading.Event(), []
    worker = ayder.work(name, "q", lambda job, _: (began.set(), job.aborted.wait(30)))
    assert began.wait(30)

    worker.stop(timeout=0.1)

    ayder.work(name, "q", lambda job, _: attempts.append(job.attempt), until_empty=True).wait()
    assert attempts == [1]


def test_a_handler_that_polls_sees_its_stop_and_its_abort(ayder, name, until):
    ayder.produce(name, 1)
    seen = []

    def handler(job, _):
        seen.append(isinstance(job.aborted, threading.Event))
        seen.append(until(job.stopping.is_set, 10))
        seen.append(until(job.aborted.is_set, 10))

    worker = ayder.work(name, "q", handler)
    until(lambda: seen)
    worker.stop(timeout=0.1)

    until(lambda: seen == [True] * 3, 10)


def test_a_handler_may_stop_its_worker(ayder, name):
    ayder.queues.put(name, "q")
    worker = ayder.work(name, "q", lambda *_: worker.stop())
    ayder.produce_many(name, [1, 2, 3])

    worker.wait()

    assert ayder.queues.get(name, "q").ready == 2


def generator(*_):
    yield


@pytest.mark.filterwarnings("ignore:coroutine")
@pytest.mark.parametrize("handler", [generator, lambda *_: asyncio.sleep(0)])
def test_a_handler_that_would_not_run_stops_the_worker_and_loses_no_job(ayder, name, handler):
    ayder.produce(name, 1)
    with pytest.raises(TypeError):
        ayder.work(name, "q", handler, queue={"max_attempts": 1}).wait()
    assert ayder.queues.get(name, "q").ready == 1


def test_a_worker_that_cannot_go_on_raises_in_wait(ayder, name):
    with pytest.raises(AyderError, match="topic_not_found"):
        ayder.work(name, "q", print, queue=False).wait()


def test_the_end_of_asyncio_run_gives_jobs_back(node, name, until):
    async def main():
        began = asyncio.Event()

        async def endless(*_):
            began.set()
            await asyncio.Event().wait()

        await node.async_client.produce(name, 1)
        node.async_client.work(name, "q", endless, queue={"max_attempts": 1})
        await began.wait()

    asyncio.run(main())

    status = node.client.queues.get(name, "q")
    assert (status.ready, status.leased, status.dead) == (1, 0, 0)


def test_one_async_client_serves_several_loops_in_order(node, name):
    ayder = AsyncAyder(node.url)

    async def write(first):
        await asyncio.gather(*(ayder.produce(name, n, key="k") for n in range(first, first + 500)))
        async with ayder.transact() as txn:
            txn.add(f"{name}/n")

    async def read():
        values = []
        async for message in ayder.tail(name, start="earliest"):
            values.append(message.json())
            if len(values) == 1000:
                return values, [entry.json() async for entry in ayder.keys.list(name)]

    asyncio.run(write(0))
    asyncio.run(write(500))

    assert asyncio.run(read()) == (list(range(1000)), [2])


def test_a_consumer_counts_each_record_once_and_buries_a_bad_one(ayder, name, until):
    ayder.topics.create(name, partitions=2)
    own = {"reason": "own", "origin_stack_trace": "earlier"}
    ayder.produce_many(name, [*range(1, 21), Record("bad", headers=own), 1000])

    def count(page, txn):
        txn.add(f"{name}/sum", sum(message.json() for message in page))

    with ayder.consume(name, "g", count, max_attempts=2, dead_letter=f"{name}.dead"):
        until(lambda: (entry := ayder.keys.get(f"{name}/sum")) and entry.json() == 1210)
        letter = next(ayder.tail(f"{name}.dead", start="earliest"))

    assert (letter.text(), letter.headers["origin_header_reason"]) == ("bad", "own")
    assert letter.headers["origin_header_origin_stack_trace"] == "earlier"
    assert ayder.keys.get(f"{name}/sum").json() == 1210


@pytest.mark.parametrize(("options", "size"), [({}, 400), ({"timeout": 60}, 100)])
def test_a_time_limit_keeps_the_default_page_small(ayder, name, until, options, size):
    ayder.topics.create(name, partitions=1)
    ayder.produce_many(name, range(800))
    sizes = []

    with ayder.consume(name, "g", lambda page, _: sizes.append(len(page)), **options):
        until(lambda: sum(sizes) == 800)

    assert set(sizes) == {size}


def test_a_consumer_begins_late_pauses_and_seeks(ayder, name, until):
    ayder.topics.create(name, partitions=1)
    ayder.produce(name, "old")
    seen = []

    def note(page, _):
        seen.extend(message.text() for message in page)

    with ayder.consume(name, "g", note, start="latest") as consumer:
        consumer.pause()
        consumer.seek(0, 1)
        ayder.produce(name, "new")
        consumer.resume()
        until(lambda: seen)
        consumer.seek(0, "earliest")
        until(lambda: len(seen) == 3)

    assert seen == ["new", "old", "new"]


@pytest.mark.parametrize("ending", ["sent", "empty", "given up"])
def test_a_transaction_that_has_ended_refuses_changes(node, ayder, name, until, ending):
    ended = []

    def handle(_, txn):
        ended.append(txn)
        if ending == "given up":
            raise KeyError
        if ending == "sent":
            txn.add(f"{name}/sum")

    async def transact():
        async with AsyncAyder(node.url).transact() as txn:
            handle(None, txn)

    ayder.produce(name, 1)
    with suppress(KeyError), ayder.transact() as txn:
        handle(None, txn)
    with suppress(KeyError):
        asyncio.run(transact())
    ayder.work(name, "q", handle, queue={"max_attempts": 1}, until_empty=True).wait()
    with ayder.consume(name, "g", handle):
        until(lambda: len(ended) >= 4)

    for txn in ended:
        for change in (
            partial(txn.expect, "n/k", 0),
            partial(txn.produce, name, 1),
            partial(txn.put, "n/k", 1),
            partial(txn.delete, "n/k"),
            partial(txn.add, "n/k"),
            partial(txn.schedule, name, "s", every=1),
            partial(txn.unschedule, name, "s"),
            partial(txn.close, name),
        ):
            with pytest.raises(RuntimeError, match="sent or given up"):
                change()


def test_a_key_s_remaining_time_never_means_for_ever(ayder, name, until):
    for change in (ayder.keys.put, ayder.keys.add):
        with pytest.raises(ValueError, match="above 0"):
            change(f"{name}/k", 1, ttl=0)
    ayder.keys.put(f"{name}/k", 1, ttl=1e-9)
    until(lambda: ayder.keys.get(f"{name}/k") is None, 5)
