"""The calls of the blocking client against a real node."""

import pickle
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from itertools import islice

import pytest

from ayder import Ayder, AyderError, Record

WHEN = datetime(2040, 1, 1, tzinfo=timezone.utc)
PAST = datetime(2020, 1, 1, tzinfo=timezone.utc)


def read(ayder, topic, count):
    return list(islice(ayder.tail(topic, start="earliest"), count))


def test_a_record_comes_back_as_it_was_written(ayder, name):
    ayder.topics.create(name, partitions=1)
    headers = [("a", "ä"), ("a", b"\xff"), ("none", None)]
    ayder.produce(name, {"addr": {"city": "München"}}, key=17, headers=headers, event_time=PAST)
    ayder.produce_many(name, [b"\x00\xff", "text\u2028", None, Record(1, tombstone=True)])

    first, binary, text, null, tombstone = read(ayder, name, 5)

    assert (first.json(), first.key, first.event_time) == (
        {"addr": {"city": "München"}},
        "17",
        PAST,
    )
    assert first.header_list == [("a", "ä".encode()), ("a", b"\xff"), ("none", None)]
    assert abs(first.timestamp - datetime.now(timezone.utc)) < timedelta(minutes=5)
    assert (binary.value, text.text(), null.value) == (b"\x00\xff", "text\u2028", b"null")
    assert (null.is_tombstone, tombstone.is_tombstone) == (False, True)


@pytest.mark.parametrize(
    "value", [float("nan"), {"a": [float("inf")]}, {1, 2}, Decimal(1), WHEN, "\ud800", {"a": b""}]
)
def test_a_value_that_json_cannot_hold_is_a_type_error_and_nothing_is_stored(ayder, name, value):
    with pytest.raises(TypeError):
        ayder.produce_many(name, ["good", value])
    with pytest.raises(AyderError, match="topic_not_found"):
        ayder.topics.get(name)


@pytest.mark.parametrize(
    "call",
    [
        lambda ayder: ayder.produce("t", 1, kye="a"),
        lambda ayder: ayder.produce("t", 1, event_time=datetime.now()),
        lambda ayder: ayder.produce("t", 1, delay="5s"),
        lambda ayder: ayder.produce_many("t", {"a": 1}),
        lambda ayder: ayder.schedules.put("t", "s", at=None),
        lambda ayder: ayder.queues.pause("t", "q", key=None),
        lambda ayder: ayder.work("t", "q", print, queue={"deadLetter": "d"}),
        lambda ayder: ayder.work("t", "q", print, concurency=2),
        lambda ayder: ayder.consume("t", "g", print, start="first"),
    ],
)
def test_a_slip_is_a_type_error(ayder, call):
    with pytest.raises(TypeError):
        call(ayder)


def test_produce_many_keeps_its_order_across_batches(ayder, name):
    places = ayder.produce_many(name, (Record(n, key="k") for n in range(2500)))

    assert [place.offset for place in places] == list(range(2500))
    assert [message.json() for message in read(ayder, name, 2500)] == list(range(2500))


def test_a_refused_record_tells_what_became_of_the_others(ayder, name):
    ayder.topics.create(name, partitions=1)
    with pytest.raises(AyderError) as caught:
        ayder.produce_many(name, [0, Record(1, partition=9), *range(2, 1500)])

    results = caught.value.results
    assert (caught.value.code, len(results)) == ("partition_not_found", 1000)
    assert [type(one).__name__ for one in results[:3]] == ["Produced", "AyderError", "Produced"]
    assert ayder.topics.get(name).partitions == [range(999)]


def test_concurrent_calls_share_requests(ayder, name):
    before = ayder.request("GET", "/admin/sealed/status")["last_synced_batch_id"]
    with ThreadPoolExecutor(32) as pool:
        places = list(pool.map(lambda n: ayder.produce(name, n, partition=0), range(640)))

    assert sorted(place.offset for place in places) == list(range(640))
    assert ayder.request("GET", "/admin/sealed/status")["last_synced_batch_id"] - before < 400


def test_a_key_of_the_caller_makes_a_write_count_once(ayder, name):
    places = [ayder.produce(name, 1, partition=0, idempotency_key="k") for _ in range(2)]
    sums = [ayder.keys.add(f"{name}/n", 5, idempotency_key=name) for _ in range(2)]

    assert [(place.offset, place.duplicate) for place in places] == [(0, False), (0, True)]
    assert sums == [5, 5]
    with pytest.raises(AyderError) as caught:
        ayder.produce(name, 2, partition=0, idempotency_key="k")
    assert (caught.value.code, caught.value.is_outcome_unknown) == ("idempotency_key_reused", False)


def test_bytes_that_are_not_utf8_are_never_replaced(ayder, name):
    headers = [("\udcff", b"\xfe"), ("é", b"1")]
    ayder.produce(name, b"\x08\x96\x01", key=b"\xff", headers=headers)
    ayder.produce(name, "a" + "é" * 512, key=b"\xff")
    ayder.queues.put(name, "q")

    message = next(iter(ayder.tail(name, start="earliest", timeout=30)))
    binary, cut = ayder.queues.jobs(name, "q")

    assert (message.header_list, message.headers) == (headers, {"é": "1"})
    assert cut.text() == "a" + "é" * 511
    for one in (message, binary):
        assert (one.value, one.key_bytes) == (b"\x08\x96\x01", b"\xff")
        with pytest.raises(ValueError, match="use `value`"):
            one.text()
        with pytest.raises(ValueError, match="use `key_bytes`"):
            _ = one.key


def test_a_rocket_topic_takes_records(ayder, name):
    ayder.topics.create(name, mode="rocket", partitions=1)
    assert [ayder.produce(name, n).offset for n in range(2)] == [0, 1]


@pytest.mark.parametrize("key", ["a", "a/b", "..", "ü ?&#%+"])
def test_keys(ayder, name, key):
    key = f"{name}/{key}"
    cas = ayder.keys.put(key, {"a": 1}, cas=0, ttl=timedelta(hours=1))
    with pytest.raises(AyderError) as caught:
        ayder.keys.put(key, 2, cas=0)

    entry = ayder.keys.get(key)
    assert (entry.key, entry.cas, entry.json()) == (key, cas, {"a": 1})
    assert (caught.value.code, caught.value.reply["current"]) == ("cas_mismatch", cas)
    assert [one.key for one in ayder.keys.list(name)] == [key]
    assert name in ayder.keys.namespaces()
    assert [ayder.keys.delete(key, cas=cas), ayder.keys.delete(key)] == [True, False]
    assert ayder.keys.get(key) is None


def test_many_keys_take_several_requests(ayder, name):
    keys = [f"{name}/{n:0100}" for n in range(1100)]
    for at in range(0, 1100, 100):
        with ayder.transact() as txn:
            for key in keys[at : at + 100]:
                txn.put(key, key)

    found = ayder.keys.get_many([*keys, "other/none"])
    assert [entry and entry.text() for entry in found] == [*keys, None]
    assert len(list(ayder.keys.list(name))) == 1100


def test_a_watch_yields_the_keys_and_then_their_changes(ayder, name):
    ayder.keys.put(f"{name}/a", 1)
    events = ayder.keys.watch(name, start="existing")
    assert [(one.kind, one.key) for one in islice(events, 2)] == [
        ("put", f"{name}/a"),
        ("ready", ""),
    ]

    with ayder.transact() as txn:
        txn.delete(f"{name}/a").put(f"{name}/b", 2)

    changes = {one.kind: one.entry and one.entry.json() for one in islice(events, 2)}
    assert changes == {"deleted": None, "put": 2}


def test_a_transaction_stores_all_or_nothing(ayder, name):
    ayder.topics.create(name, partitions=1)
    with pytest.raises(ZeroDivisionError), ayder.transact() as txn:
        txn.produce(name, 1).add(f"{name}/n", 1 // 0)
    for change in (lambda txn: txn.produce(name, 1), lambda txn: txn):
        with pytest.raises(AyderError, match="cas_mismatch"), ayder.transact() as txn:
            change(txn.expect(f"{name}/n", 7))

    with ayder.transact() as txn:
        txn.produce(name, 1).add(f"{name}/n", 2).add(f"{name}/n", 3).schedule(name, "s", at=WHEN)

    assert (txn.result.produced[0].offset, txn.result.sums) == (0, {f"{name}/n": 5})
    assert ayder.schedules.get(name, "s").next_times == [WHEN]


def test_schedules(ayder, name):
    settings = {"every": timedelta(hours=1), "value": {"a": 1}, "key": "k", "partition": 0}
    assert [ayder.schedules.put(name, "a/b", **settings) for _ in range(2)] == [True, False]
    ayder.schedules.pause(name, "a/b")
    [shown] = ayder.schedules.list(name)
    assert (shown.every, shown.json(), shown.is_paused) == (timedelta(hours=1), {"a": 1}, True)
    ayder.schedules.resume(name, "a/b", skip_missed=True)
    assert not ayder.schedules.get(name, "a/b").is_paused
    ayder.schedules.resume(name, "a/b")

    assert [ayder.schedules.run(name, "a/b", idempotency_key="ü").offset for _ in range(2)] == [
        0,
        0,
    ]
    assert read(ayder, name, 1)[0].schedule == "a/b"
    ayder.schedules.put(name, "timer", at=WHEN)
    assert [ayder.schedules.cancel(name, "timer") for _ in range(2)] == ["cancelled", "missing"]


def test_queues_are_set_up_and_steered(ayder, name):
    ayder.queues.put(
        name, "q", lease=5, backoff=[0.5], rate=(9, 1), order="key", dead_letter=f"{name}.dead"
    )
    ayder.produce_many(name, [Record(1, key="a"), Record(2, key="b")])
    ayder.queues.pause(name, "q", key="b")

    assert ayder.queues.discard(name, "q", key="a").count == 1
    status = ayder.queues.get(name, "q")
    assert (status.paused_keys, status.settings["rate"]) == ([b"b"], (9, timedelta(seconds=1)))
    ayder.queues.put(name, "q", **status.settings)
    assert ayder.queues.get(name, "q").settings == status.settings


def test_topics_and_sql(ayder, name):
    assert ayder.topics.create(name, partitions=2, ttl=timedelta(days=1)) == []
    assert ayder.topics.create(name, ttl=5) != []
    ayder.produce_many(name, [{"n": 1}, {"n": 2}])
    statement = f"select sum(value->>'n') as total from {name} where value->>'n' > ?"

    for since in (None, timedelta(hours=1), datetime.now(timezone.utc) - timedelta(hours=1)):
        assert ayder.sql(statement, [0], since=since).rows == [{"total": 3}]
    assert name in [topic.name for topic in ayder.topics.list()]
    ayder.topics.delete(name)


def test_a_join_comes_in_pages_and_goes_on_with_newer_records(ayder, name):
    request = {
        "left": {"topic": f"{name}.asked", "limit": 2},
        "right": {"topic": f"{name}.answered"},
        "on": {"left_key": "id", "right_key": "id"},
    }
    for number in range(1, 6):
        ayder.produce(f"{name}.asked", {"id": number})
    for number in range(1, 4):
        ayder.produce(f"{name}.answered", {"id": number})

    pages = list(ayder.join(request))
    ayder.produce(f"{name}.answered", {"id": 5})
    later = list(ayder.join(request, cursor=pages[-1].cursor, skip_deleted=True))

    assert len(pages) == 3
    assert sorted(row["key"] for page in pages for row in page.rows) == ["1", "2", "3"]
    assert [row["key"] for page in later for row in page.rows] == ["5"]


def test_an_error_has_the_node_s_words_and_can_cross_processes(node):
    with pytest.raises(AyderError) as caught:
        Ayder(node.url, "wrong").produce("t", 1)

    error = pickle.loads(pickle.dumps(caught.value))
    assert (error.code, error.status, error.is_retriable) == ("unauthorized", 401, False)
    assert "not known" in str(error)


def test_a_token_function_is_asked_again_after_a_refusal(node, name):
    tokens = ["dev", "expired"]
    ayder = Ayder(node.url, tokens.pop)
    assert [ayder.keys.add(f"{name}/n") for _ in range(2)] == [1, 2]


def test_a_call_waits_for_a_fresh_token_until_its_deadline(node, name):
    made = node.client.request("POST", "/auth/token", {"ttl_s": 1})
    time.sleep(max(0, made["expires_ms"] / 1000 - time.time()) + 0.01)
    tokens = ["dev", *[made["token"]] * 3]

    assert Ayder(node.url, tokens.pop).keys.add(f"{name}/n") == 1
    with pytest.raises(AyderError) as caught:
        Ayder(node.url, lambda: made["token"], timeout=2).keys.add(f"{name}/n")
    assert (caught.value.code, caught.value.is_outcome_unknown) == ("unauthorized", False)


@pytest.mark.parametrize(("listens", "is_unknown"), [(False, False), (True, True)])
def test_a_call_ends_at_its_deadline(listens, is_unknown):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if listens:
            server.listen()
        began = time.monotonic()
        with pytest.raises(AyderError) as caught:
            Ayder(f"127.0.0.1:{server.getsockname()[1]}", timeout=1).produce("t", 1)

    assert (caught.value.code, caught.value.is_outcome_unknown) == ("unreachable", is_unknown)
    assert time.monotonic() - began < 10
