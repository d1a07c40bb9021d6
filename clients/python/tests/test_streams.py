"""Tails and watches that end, and values that JSON cannot hold."""

import asyncio
import threading
import time
from datetime import date
from uuid import uuid4

import pytest

from ayder import AsyncAyder, Ayder, AyderError, Record, _streams


def test_a_watch_and_a_tail_raise_at_their_timeout(ayder, name):
    ayder.produce(name, 1)
    events = ayder.keys.watch(name, start="existing", timeout=1)
    messages = ayder.tail(name, start="earliest", timeout=1)
    assert (next(events).kind, next(messages).json()) == ("ready", 1)

    for stream in events, messages:
        with pytest.raises(AyderError, match="timed_out"):
            next(stream)
        assert list(stream) == []


def test_a_key_selects_its_records(ayder, name):
    for n in 0, 500, 1000:
        ayder.produce(name, n, key="bob")
    ayder.produce_many(name, [Record(n, key=b"\xff&") for n in range(1100)])

    assert [one.json() for one in ayder.messages_by_key(name, b"\xff&")] == list(range(1100))
    hashed = ayder.messages_by_key(name, "bob", key_partition=True)
    assert [one.json() for one in hashed] == [0, 500, 1000]
    followed = ayder.tail(name, start="earliest", key="bob", timeout=30)
    assert [next(followed).json() for _ in range(3)] == [0, 500, 1000]
    followed.close()
    with pytest.raises(TypeError, match="key must be"):
        ayder.tail(name, key=None)


def test_a_read_by_key_fails_if_its_topic_goes_between_two_pages(ayder, name):
    ayder.produce_many(name, [Record(n, key="bob") for n in range(1100)])
    messages = ayder.messages_by_key(name, "bob")
    next(messages)

    ayder.topics.delete(name)

    with pytest.raises(AyderError, match="topic_not_found"):
        list(messages)


def test_a_tail_resumes_with_the_origin_of_its_last_id(ayder, monkeypatch):
    ids = []

    async def follow(_cluster, _path, last_id):
        record = '{"partition":1,"offset":4,"timestamp_ms":1,"value_b64":""}'
        yield [{"event": "position", "id": "0:2,1:4:kqzvma.5"}, {"data": record}]
        ids.append(last_id())
        end = b'id: 0:3\nevent: end\ndata: {"last_event_id":"0:3:kqzvma.5"}'
        yield [_streams._event_of(end)]
        ids.append(last_id())

    monkeypatch.setattr(_streams, "follow", follow)

    assert [message.offset for message in ayder.tail("t")] == [4]
    assert ids == ["0:2,1:5:kqzvma.5", "0:3:kqzvma.5"]


def test_a_timeout_ends_a_tail_that_has_records_left(ayder, name):
    ayder.produce_many(name, range(100))
    messages = ayder.tail(name, start="earliest", timeout=1)
    next(messages)
    time.sleep(1)

    with pytest.raises(AyderError, match="timed_out"):
        next(messages)


def test_another_thread_closes_a_watch(ayder, name):
    with ayder.keys.watch(name, start="existing") as events:
        threading.Timer(0.5, events.close).start()
        assert [event.kind for event in events] in (["ready"], [])


def test_another_task_closes_a_tail_and_a_timeout_ends_one(node, name):
    async def read(messages):
        return [message.json() async for message in messages]

    async def main():
        await node.async_client.produce(name, 1)
        messages = node.async_client.tail(name, start="earliest")
        assert (await anext(messages)).json() == 1
        reading = asyncio.create_task(read(messages))
        with pytest.raises(AyderError, match="timed_out"):
            await read(node.async_client.tail(name, timeout=0.2))
        await messages.aclose()
        return await reading

    assert asyncio.run(main()) == []


def test_a_uuid_is_its_string_and_json_default_converts_the_rest(node, name):
    ayder, one, value = Ayder(node.url, json_default=str), uuid4(), [date(2026, 1, 2)]
    node.client.produce(name, {"id": one}, key=one)
    with pytest.raises(TypeError, match="json_default"):
        node.client.produce(name, value)
    ayder.produce(name, value, key=one)
    ayder.keys.put(f"{name}/a", value)
    with ayder.transact() as txn:
        txn.put(f"{name}/b", value).produce(name, value, key=one)

    messages = ayder.tail(name, start="earliest")
    first = next(messages)
    assert (first.key, first.json()) == (str(one), {"id": str(one)})
    stored = [next(messages), next(messages), *ayder.keys.list(name)]
    assert [it.json() for it in stored] == [["2026-01-02"]] * 4


def test_readers_stop_at_lost_records_unless_they_skip_them(ayder, name, until):
    ayder.topics.create(name, partitions=1)
    ayder.produce_many(name, range(3))
    ayder.request("POST", "/broker/commit", {"topic": name, "group": "g", "offsets": {"0": 0}})
    ayder.request("POST", "/broker/retention", {"topic": name, "ttl_ms": 1})
    until(lambda: ayder.topics.get(name).partitions[0].start == 3)
    ayder.request("POST", "/broker/retention", {"topic": name, "ttl_ms": 0})
    ayder.produce(name, 3)
    seen = []

    def note(page, _):
        seen.extend(one.offset for one in page)

    def first(**options):
        return next(iter(ayder.tail(name, start={0: 1}, timeout=30, **options)))

    for read in (first, ayder.consume(name, "g", note).wait):
        with pytest.raises(AyderError) as caught:
            read()
        assert caught.value.code == "offset_out_of_range"

    assert first(skip_deleted=True).offset == 3
    with ayder.consume(name, "g", note, skip_deleted=True):
        assert until(lambda: seen) == [3]


def test_a_stream_is_read_in_order_until_it_is_closed(ayder, name):
    chunks = [b"\n\xff", b"", b"x" * 600_000, *(b"%d" % i for i in range(500))]
    with ayder.streams.create(name, expire_after=3600) as stream:
        live = ayder.streams.read(name, timeout=60)
        for chunk in chunks:
            stream.write(chunk)

    read = list(live)

    assert [chunk.value for chunk in read] == chunks
    assert [chunk.text() for chunk in ayder.streams.read(name, start=read[-2].id)] == ["499"]
    assert [chunk.offset for chunk in ayder.streams.read(name, start=502)] == [502]
    assert list(ayder.streams.read(name, start="0:503", timeout=60)) == []
    topic = ayder.topics.get(name)
    assert (topic.is_closed, topic.expires_at > read[-1].timestamp) == (True, True)


def test_a_stream_whose_source_fails_is_closed_and_says_so(node, name):
    async def run():
        client = AsyncAyder(node.url)
        with pytest.raises(KeyError):
            async with await client.streams.create(name) as stream:
                await stream.write("half")
                raise KeyError
        chunks = client.streams.read(name)
        assert (await anext(chunks)).text() == "half"
        with pytest.raises(AyderError, match="stream_failed"):
            await anext(chunks)
        assert (await client.topics.get(name)).is_closed

    asyncio.run(run())


def test_a_second_writer_without_chunks_closes_nothing(ayder, name):
    with ayder.streams.create(name) as stream:
        stream.write("a")
        next(ayder.streams.read(name))
        with pytest.raises(AyderError, match="offset_mismatch"), ayder.streams.create(name):
            pass
        stream.write("b")

    assert [chunk.offset for chunk in ayder.streams.read(name)] == [0, 1]


def test_a_late_writer_and_reader_of_a_stream_find_no_topic(ayder, name):
    stream = ayder.streams.create(name)
    ayder.topics.delete(name)

    stream.write("late")

    with pytest.raises(AyderError, match="topic_not_found"):
        stream.close()
    with pytest.raises(AyderError, match="topic_not_found"):
        list(ayder.streams.read(name))


def test_a_tail_and_a_consumer_end_with_a_closed_topic(ayder, name):
    ayder.topics.create(name, partitions=2)
    with ayder.transact() as txn:
        txn.produce(name, "last").close(name)
    seen = []

    consumer = ayder.consume(name, "g", lambda page, _txn: seen.extend(page))
    consumer.wait()

    assert [one.text() for one in seen] == ["last"]
    assert [one.text() for one in ayder.tail(name, start="earliest", timeout=60)] == ["last"]
