"""Celery's own workers and commands on a node."""

import json
import os
import random
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from fnmatch import fnmatch
from importlib.util import find_spec
from pathlib import Path
from types import SimpleNamespace

import pytest
from celery import VERSION, chord, group
from celery.app.task import Context
from celery.exceptions import ChordError, ImproperlyConfigured, TaskRevokedError
from celery_app import create
from kombu import Exchange, Producer, Queue
from kombu.exceptions import EncodeError, OperationalError

from ayder._cluster import Cluster
from ayder._log import log as client_log
from ayder.celery import _settings
from ayder.celery._address import Address, address_of
from ayder.celery._leases import Held, Leases
from ayder.celery._pieces import Joiner
from ayder.celery._routes import Binding
from ayder.celery._turns import Turns
from ayder.testing import start_node

HERE = Path(__file__).parent


@pytest.fixture
def shop(node, name, tmp_path):
    workers, notes, log = [], tmp_path / "notes", tmp_path / "log"
    notes.touch()

    def make(on=node, query="lease=3", **more):
        url = f"ayder://:{on.token}@127.0.0.2,{on.url.removeprefix('http://')}/{name}?{query}"
        settings = {"broker_url": url, "result_backend": url, **more}

        def work(*options, mingles=False):
            command = [
                sys.executable,
                "-m",
                "celery",
                "-A",
                "celery_app",
                "worker",
                "-c2",
                "-lINFO",
            ]
            env = os.environ | {"SETTINGS": json.dumps(settings), "NOTES": str(notes)}
            with log.open("a") as out:
                place = {"cwd": HERE, "env": env, "stdout": out, "stderr": out}
                command += [*["--without-mingle"] * (not mingles), *options]
                workers.append(subprocess.Popen(command, start_new_session=True, **place))
            return workers[-1]

        app = create(settings)
        return SimpleNamespace(
            app=app,
            task=lambda task, *args: app.signature(task, args),
            work=work,
            log=log.read_text,
            notes=lambda: [json.loads(line) for line in notes.read_text().splitlines()],
            queue=lambda: on.client.queues.get(f"{name}.q1.celery", "celery"),
        )

    yield make
    for worker in workers:
        with suppress(ProcessLookupError):
            os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
    if workers:
        print(log.read_text()[-3000:])


def drained(app, queue="celery"):
    """The first argument of each task that is due."""
    with app.connection() as connection:
        take = lambda: connection.default_channel.basic_get(queue, no_ack=True)  # noqa: E731
        return [message.payload[0][0] for message in iter(take, None)]


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo", "gevent", "eventlet"])
def test_a_pool_runs_workflows_and_leaves_nothing(pool, shop, ayder, name, until):
    it = shop()
    worker, task = it.work("-P", pool, "-E"), it.task

    assert (task("note", 1) | task("note")).delay().get(60) == 1
    assert task("again").delay().get(30) == 2
    assert chord([task("note", n) for n in range(30)])(task("note")).get(30) == [*range(30)]
    assert group(task("note", n) for n in "ab").delay().get(30) == ["a", "b"]
    assert len(it.app.control.ping(limit=1, timeout=20)) == 1
    long = task("note", "long", 4).delay()
    until(lambda: "long" in it.notes())
    worker.terminate()

    assert worker.wait(30) == 0
    assert long.get(5) == "long"
    # At its end, a green worker of Celery 5.4 never passes its last acks to the transport.
    left = int(pool in ("gevent", "eventlet") and VERSION < (5, 5))
    assert (it.queue().ready, it.queue().leased, it.notes().count("long")) == (left, 0, 1)
    assert list(ayder.keys.list(f"{name}.chords")) == []


def test_the_token_is_shown_nowhere(shop):
    with start_node(token="hush-hush-0123456789") as own:
        it = shop(own)
        it.work("-P", "solo", "-lDEBUG")
        it.task("note", 1).delay().get(60)
        inspect = it.app.control.inspect(limit=1, timeout=20)

        for shown in (inspect.stats(), inspect.conf(), it.app.bugreport(), it.log()):
            assert "ayder://" in str(shown)
            assert "hush" not in str(shown)


def test_bad_tasks_fail_or_become_dead_letters(shop, ayder, name, until):
    it = shop()
    it.task("refuse").delay()
    ayder.queues.put(f"{name}.q1.celery", "celery", max_attempts=2)
    it.task("crash").delay()
    ayder.produce(f"{name}.q1.celery", "no message")
    it.work()

    failing = chord([it.task("note", 1), it.task("large")], it.task("note"))
    for sent in (it.task("large"), it.task("large", True), failing):
        with pytest.raises(EncodeError, match=r"Too large.*RF_RECORD_BYTES_MAX"):
            sent.delay().get(60)
    with pytest.raises(EncodeError, match=r"Too large.*RF_RECORD_BYTES_MAX"):
        it.task("note", "x" * 2_000_000).delay()
    until(lambda: it.queue().dead == 3)
    assert it.notes().count("crash") == 2
    ayder.queues.redrive(f"{name}.q1.celery", "celery")
    until(lambda: it.notes().count("refuse") == 2)


def test_a_task_that_kills_its_worker_dies_alone(shop, ayder, name, until):
    it = shop(query="lease=1")
    for sent in (it.task("crash"), it.task("note", 1), it.task("note", 2)):
        sent.delay()
    ayder.queues.put(f"{name}.q1.celery", "celery", max_attempts=5)

    def has_ended():
        return (queue := it.queue()).ready + queue.leased + queue.delayed == 0

    while not has_ended():
        worker = it.work("-P", "solo")
        until(lambda worker=worker: worker.poll() or has_ended())

    assert it.queue().dead == 1
    assert set(it.notes()) == {"crash", 1, 2}


def test_a_worker_outlives_its_topics(shop, ayder, name, until):
    it = shop()
    it.work("-P", "threads")
    assert it.task("note", 1).delay().get(60) == 1
    for _ in range(3):
        assert it.app.control.ping(limit=1, timeout=20)

    for topic in ("q1.celery", "control", "replies"):
        ayder.topics.delete(f"{name}.{topic}")

    assert it.task("note", 2).delay().get(30) == 2
    assert it.app.control.ping(limit=1, timeout=20)


def test_a_result_waits_for_room(shop, until):
    with start_node({"RF_SHARED_ENTRIES": 2}) as own:
        it = shop(own)
        own.client.keys.put("other/key", 1)
        result = it.task("note", 1).delay()
        it.work("-P", "solo")
        until(lambda: re.search("RF_SHARED_ENTRIES.*result_expires.*task_ignore_result", it.log()))

        own.client.keys.delete("other/key")

        assert (result.get(30), it.notes()) == (1, [1])


def test_a_chord_that_fills_the_keys_fails_and_frees_them(shop, name):
    with start_node({"RF_KV_BYTES": 1 << 20}) as own:
        it = shop(own, "timeout=2", result_expires=1, result_chord_expires=600)
        result = chord([it.task("note", "x" * 150_000) for _ in range(9)])(it.task("note"))
        it.work("-P", "solo")

        with pytest.raises(ChordError, match="do not fit"):
            result.get(60)
        assert it.task("note", 1).delay().get(30) == 1
        assert list(own.client.keys.list(f"{name}.chords")) == []


def test_any_task_that_waits_for_room_drops_only_the_largest_chord(shop):
    with start_node({"RF_KV_BYTES": 1 << 20}) as own:
        it = shop(own, "timeout=2", result_expires=None)
        it.app.backend.mark_as_done("lasting", 1)
        backend, bodies = it.app.backend, {name: it.task("note") for name in ("a", "b")}

        def end(name, at, value):
            request = Context(id=f"{name}{at}", group=name, group_index=at, chord=bodies[name])
            backend.mark_as_done(request.id, value, request, store_result=False)

        for name, size in (("a", 1), ("b", 800_000)):
            bodies[name].freeze()
            backend.set_chord_size(name, 2)
            end(name, 0, "x" * size)
        backend.mark_as_done("other", "x" * 400_000, Context(id="other"))
        end("a", 1, "y"), end("b", 1, "y")

        assert drained(it.app) == [["x", "y"]]
        assert "do not fit" in str(bodies["b"].freeze().result)


def test_a_chord_outlasts_keys_that_others_have_filled(shop):
    with start_node({"RF_KV_BYTES": 1 << 20}) as own:
        it = shop(own, "timeout=2")
        backend, body = it.app.backend, it.task("note")
        first, last = (Context(id=f"m{at}", group="g", group_index=at, chord=body) for at in (0, 1))
        backend.set_chord_size("g", 2)
        backend.mark_as_done("m0", 0, first, store_result=False)
        own.client.keys.put("other/key", "x" * 900_000, ttl=6)

        backend.mark_as_done("other", "x" * 400_000, Context(id="other"))
        backend.mark_as_done("m1", 1, last)

        assert drained(it.app) == [[0, 1]]


def test_a_chord_fails_before_its_last_member_has_a_result(shop):
    it, seen = shop(), []
    backend = it.app.backend

    @it.app.task(name="errback", shared=False)
    def errback(request, error, traceback):
        with pytest.raises(EncodeError):
            it.task("note", "x" * 2_000_000).delay()
        seen.append(it.app.AsyncResult("m1").get(5))
        if len(seen) == 1:
            sys.exit()

    (body := it.task("note").on_error(errback.s())).freeze()
    first, last = (Context(id=f"m{at}", group="g", group_index=at, chord=body) for at in (0, 1))
    backend.set_chord_size("g", 2)
    backend.mark_as_failure("m0", ValueError(), request=first)
    with pytest.raises(SystemExit):
        backend.mark_as_done("m1", 1, last)
    assert backend.get_state("m1") == "PENDING"
    backend.mark_as_done("m1", 1, last)

    assert (seen, backend.get_state("m1"), body.freeze().state) == ([1, 1], "SUCCESS", "FAILURE")


def test_replies_need_no_backend_of_ayder(shop):
    it = shop(result_backend="rpc://")
    it.work("-P", "solo")

    assert [it.task("note", n).delay().get(60) for n in range(3)] == [0, 1, 2]
    it.app.backend.result_consumer.stop()


def test_delays_wait_in_the_node_until_a_purge(shop, ayder, name):
    it = shop()
    naive = datetime.now(timezone.utc).replace(tzinfo=None) + timedelta(hours=1)
    for when in ({"countdown": 400 * 86400}, {"countdown": 600}, {"eta": naive}):
        it.task("note", 1).apply_async(**when)

    assert drained(it.app) == []
    [timer] = ayder.schedules.list(f"{name}.q1.celery")
    assert (timer.headers["task"], it.queue().delayed) == ("note", 2)
    assert timer.headers["args"] == "(1,)"
    assert [it.app.control.purge(), it.app.control.purge()] == [3, 0]


@pytest.mark.parametrize("serializer", ["json", "pickle"])
def test_a_revoke_lasts_until_its_task_is_due(serializer, shop, ayder, name, monkeypatch):
    monkeypatch.setenv("C_FORCE_ROOT", "1")
    it = shop(task_serializer=serializer, accept_content=["json", serializer])
    near, far, kept = (it.task("note", n).apply_async(countdown=n) for n in (1, 400 * 86400, 2))
    it.app.control.revoke([near.id, far.id])
    ayder.keys.put(f"{name}.revoked/task-{kept.id}", int(time.time()) - 4 * 3600)
    it.work("-P", "solo")

    with pytest.raises(TaskRevokedError):
        near.get(60)
    assert (kept.get(30), it.notes()) == (2, [2])
    assert ayder.request("GET", f"/kv/{name}.revoked/task-{far.id}/meta")["ttl_ms"] > 400 * 864e5


@pytest.mark.parametrize("protocol", [1, 2])
def test_a_revoke_holds_for_a_backlog(protocol, shop):
    it = shop(task_protocol=protocol, worker_enable_remote_control=False)
    early = it.task("note", "early").delay()
    it.app.control.revoke(early.id)
    it.work("-P", "solo")
    assert [it.task("note", n).delay().get(60) for n in range(3)] == [0, 1, 2]
    it.app.control.revoke(f"late-{protocol}")
    late = it.task("note", "late").apply_async(task_id=f"late-{protocol}")

    for result in (early, late):
        with pytest.raises(TaskRevokedError, match="revoked"):
            result.get(30)
    assert it.notes() == [0, 1, 2]


def consumed(app, queues, count, prefetch=4):
    """The queues of the first tasks that a worker would get."""
    got = []

    def take(_, message):
        got.append(message.delivery_info["routing_key"])
        message.ack()

    declared = [app.amqp.queues[it] for it in queues]
    with (
        app.connection() as connection,
        connection.Consumer(declared, callbacks=[take], prefetch_count=prefetch),
    ):
        while len(got) < count:
            connection.drain_events(timeout=30)
    return got


def test_revokes_cost_no_request_per_task(shop, monkeypatch):
    it, paths, send = shop(), [], Cluster.send
    it.app.control.revoke("another")
    for n in range(200):
        it.task("note", n).delay()
    monkeypatch.setattr(Cluster, "send", lambda *args: paths.append(args[1].path) or send(*args))

    consumed(it.app, ["celery"], 200, prefetch=1)

    assert 1 <= sum(".revoked" in path for path in paths) < 50


@pytest.mark.parametrize("count", [20, 40])
def test_queues_get_equal_turns(count, shop):
    it, queues = shop(), [f"q{n}" for n in range(count)]
    full = [queues[0], queues[1], queues[-1]]
    for queue in full * 60:
        it.task("note", 1).apply_async(queue=queue, priority=9)

    got = consumed(it.app, queues, 120)

    assert all(36 <= got.count(queue) <= 44 for queue in full), got


def test_turns_are_equal_whatever_the_size_of_the_leases():
    turns, served = Turns(["empty", "a", "b"], "round_robin"), []
    for size in [4, 1] * 100:
        lease = [next(it for it in turns.order() if it != "empty")] * size
        turns.count(lease)
        served += lease

    assert abs(served.count("a") - served.count("b")) <= 4
    turns.count(["empty"] * 5)
    assert turns.order()[0] != "empty"


def test_commands_and_replies_have_any_size(shop, until, tmp_path):
    it, ids = shop(result_backend=None), [f"{n:036}" for n in range(30_000)]
    options = ("-P", "solo", "-lERROR", "--statedb", f"{tmp_path}/state")

    def revoked():
        replies = it.app.control.inspect(limit=1, timeout=3).revoked() or {}
        return [sorted(it) for it in replies.values()]

    worker = it.work(*options)
    until(revoked)
    it.app.control.revoke(ids)
    until(lambda: revoked() == [ids])
    worker.terminate()
    worker.wait(30)

    it.work(*options, mingles=True)
    until(lambda: revoked() == [ids])


def test_pieces_of_several_senders_by_chance():
    draw = random.Random(1)
    for _ in range(500):
        texts = {name: name * draw.randint(2, 5) for name in "abc"}
        order = draw.sample(letters := "".join(texts.values()), len(letters))
        joiner, start, joined = Joiner(), draw.randrange(3), set()
        for at, name in list(enumerate(order))[start:]:
            headers = {"piece": f"{name}/{order[:at].count(name)}/{len(texts[name])}"}
            if whole := joiner.add({"timestamp_ms": 0, "value": name, "headers": headers}):
                joined.add(whole["value"])
        assert joined == {text for name, text in texts.items() if name not in order[:start]}


def test_children_and_groups_have_any_size(shop, ayder, name):
    it = shop()
    it.work("-P", "solo")
    result = it.task("parent", 22_000).delay()

    assert result.get(60) == len(result.children) == 22_000
    (saved := it.app.GroupResult("g", result.children)).save()
    assert it.app.GroupResult.restore("g", app=it.app) == saved
    result.forget(), saved.delete()
    assert list(ayder.keys.list(f"{name}.results")) == []
    assert chord([it.task("parent", 22_000)] * 2)(it.task("note")).get(60) == [22_000] * 2


def test_a_large_workflow_fits_into_its_first_task(shop):
    it = shop()
    callbacks = [it.task("note", n) for n in range(12_000)]

    it.task("note", "first").apply_async(link=callbacks)

    assert drained(it.app) == ["first"]


def test_requeues_back_off_and_then_run_side_by_side(shop, until, tmp_path):
    it = shop()
    for n in range(2):
        it.task("requeue", n, f"{tmp_path}/database").delay()
    it.work()
    until(lambda: it.notes().count("requeue") >= 12 and it.queue().delayed == 2)

    (tmp_path / "database").touch()

    until(lambda: {0, 1} <= set(it.notes()))


def test_twenty_attempts_take_an_hour_unless_the_queue_has_a_backoff(shop, ayder, name):
    site, topic = shop().app.backend._site, f"{name}.q1.celery"
    leases = Leases(site)
    leases.held = {attempt: Held(topic, "", attempt) for attempt in range(1, 20)}
    delays = [leases.backoff_of(tag).get("delay_ms", 0) for tag in leases.held]
    assert sum(delays[:4]) < 1000 and sum(delays) > 3_600_000

    ayder.queues.put(topic, "celery", backoff=[5])
    site.run(lambda: site.set_up(topic))
    assert leases.backoff_of(19) == {}


def test_a_busy_solo_worker_holds_no_new_tasks(shop, until):
    it = shop(query="")
    it.work("-P", "solo")
    it.task("note", "long", 600).delay()
    until(it.notes, 60)
    for n in range(10):
        it.task("note", n).delay()

    it.work("-P", "solo")

    until(lambda: len(it.notes()) == 11, 60)


def test_a_solo_worker_runs_slow_tasks_in_order(shop, until):
    it = shop(query="")
    for n in range(6):
        it.task("note", n, 0.7).delay()

    it.work("-P", "solo")

    until(lambda: len(it.notes()) == 6, 60)
    assert it.notes() == sorted(it.notes())


def test_a_send_fails_fast_behind_a_tracer(shop, monkeypatch):
    publish = Producer.publish
    monkeypatch.setattr(Producer, "publish", lambda *args, **more: publish(*args, **more))
    with start_node() as own:
        it = shop(own, "timeout=20", broker_transport_options={"socket_timeout": 0.5})
        it.task("note", 1).delay()
    began = time.monotonic()

    with pytest.raises(OperationalError):
        it.task("note", 1).apply_async(retry=False)

    assert time.monotonic() - began < 10


@pytest.mark.skipif(not hasattr(Producer, "batch"), reason="Needs Kombu 5.7")
def test_a_send_in_a_batch_keeps_retrying(shop):
    with start_node() as own:
        it = shop(own, "timeout=4", broker_transport_options={"socket_timeout": 0.5})
        it.task("note", 1).delay()
    began = time.monotonic()

    with (
        pytest.raises(OperationalError),
        it.app.producer_or_acquire() as producer,
        producer.batch(),
    ):
        it.task("note", 1).apply_async(producer=producer)

    assert time.monotonic() - began > 3


@pytest.mark.parametrize(
    ("options", "send", "is_fast"),
    [
        ({"socket_timeout": 0.5}, {"retry": False}, True),
        ({"socket_timeout": 0.5}, {"retry": False, "queue": "new"}, True),
        ({"socket_connect_timeout": 0.5}, {"retry_policy": {"max_retries": 0}}, True),
        ({"socket_timeout": 0.5}, {}, False),
        ({}, {"retry": False}, False),
    ],
)
def test_a_send_fails_fast_only_if_it_is_told_to(options, send, is_fast, shop, caplog):
    with start_node() as own:
        it = shop(own, f"timeout={60 if is_fast else 4}", broker_transport_options=options)
        it.task("note", 1).delay()
    began = time.monotonic()

    with pytest.raises(OperationalError):
        it.task("note", 1).apply_async(**send)

    seconds = time.monotonic() - began
    assert seconds < 20 if is_fast else seconds > 3
    client_log.flush()
    assert caplog.text.count("timeout for sends with retries") == len(options)


def test_ignored_settings_warn_once(shop, caplog):
    options = {"global_keyprefix": "a", "visibility_timeout": 1, "priority_steps": range(5)}
    it = shop(broker_transport_options=options, broker_vhost="v", redis_socket_timeout=1)
    for priority in (4, 2, 0):
        it.task("note", priority).apply_async(priority=priority)

    assert drained(it.app) == [0, 2, 4]
    client_log.flush()
    assert len([line for line in caplog.messages if line.startswith("Ayder ")]) == 4
    for named in ("global_keyprefix", "broker_vhost", "redis_socket_timeout", "[1, 2] and [3, 4]"):
        assert named in caplog.text


def test_the_reference_names_every_setting():
    from celery.app.defaults import DEFAULTS

    page = (HERE / "../../../docs/integrations/celery.md").read_text()
    named = re.findall(r"`([\w*]+)`", page[page.index("## Settings") :])
    settings = {it for it in DEFAULTS if it.startswith(("broker_", "result_", "redis_"))}
    redis = Path(find_spec("kombu.transport.redis").origin).read_text()
    options = "".join(re.findall(r"from_transport_options = [^)]*", redis))
    assert "visibility_timeout" in options
    settings |= {*re.findall(r"'(\w+)'", options), *_settings.MEANINGLESS}

    assert [it for it in settings if not any(fnmatch(it, pattern) for pattern in named)] == []


def test_another_broker_loads_nothing_of_the_client():
    program = """import sys, celery
celery.Celery(broker="memory://").send_task("a")
print(*(it for it in sys.modules if "ayder" in it))"""

    assert subprocess.check_output([sys.executable, "-c", program]) == b"_ayder_kombu\n"


def test_the_first_queue_brings_all_shared_topics(shop, ayder, name):
    shop().task("note", 1).delay()

    for topic in ("control", "replies", "events", "broadcast", "dead"):
        assert ayder.topics.get(f"{name}.{topic}")


def test_a_send_raises_at_the_limit_of_timers_and_without_nodes(shop):
    with start_node({"RF_SCHEDULE_BYTES": 1 << 20}) as own:
        it = shop(own, "timeout=2")
        with pytest.raises(OperationalError, match="RF_SCHEDULE_BYTES"):
            for _ in range(30):
                it.task("note", "x" * 50_000).apply_async(countdown=2 * 86400)
    began = time.monotonic()
    with pytest.raises(OperationalError, match="unreachable"):
        it.task("note", 1).delay()
    assert time.monotonic() - began < 20


@pytest.mark.parametrize(("top", "order"), [(None, [0, 5, 9]), (9, [9, 5, 0])])
def test_priorities(top, order, shop):
    it = shop(task_queue_max_priority=top)
    for priority in (5, 0, 9):
        it.task("note", priority).apply_async(priority=priority)

    assert drained(it.app) == order


def test_exchanges_route_and_drop_no_task(shop):
    it, feed = shop(), Exchange("feed", "topic")
    with it.app.connection() as connection:
        for queue, pattern in (("all news", "news.#"), ("sport", "*.sport")):
            Queue(queue, feed, pattern)(connection).declare()

    for key in ("news", "news.sport", "tv.sport"):
        it.task("note", key).apply_async(exchange="feed", routing_key=key)
    with pytest.raises(OperationalError, match="No queue is bound"):
        it.task("note", 1).apply_async(exchange="feed", routing_key="tv")

    assert drained(it.app, "all news") == ["news", "news.sport"]
    assert drained(it.app, "sport") == ["news.sport", "tv.sport"]


@pytest.mark.parametrize(
    ("queue", "named"),
    [
        (Queue("w@host.dq2"), "worker_direct"),
        (Queue("a", max_length=1), "x-max-length"),
        (Queue("a", Exchange("h", "headers")), "headers"),
        (Queue("a", auto_delete=True), "auto_delete"),
    ],
)
def test_what_is_not_supported_is_named(queue, named, shop):
    with pytest.raises(ImproperlyConfigured, match=named):
        shop().task("note", 1).apply_async(queue=queue)


@pytest.mark.parametrize("step", ["_backend.Backend._send_body", "_chords.Tally.clear"])
def test_a_chord_ends_once_if_its_last_member_is_cut_off(step, shop, monkeypatch):
    it = shop()
    backend, body = it.app.backend, it.task("note")
    backend.set_chord_size("g", 2)

    def end(at):
        backend.mark_as_done(
            f"m{at}", at, Context(id=f"m{at}", group="g", group_index=at, chord=body)
        )

    end(1), end(1)
    with monkeypatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(f"ayder.celery.{step}", lambda *_: sys.exit())
        end(0)
    sent = drained(it.app)
    assert (backend.get_state("m0") == "SUCCESS") == bool(sent)
    end(0), end(0)

    assert sent + drained(it.app) == [[0, 1]]


def test_urls_and_patterns_by_chance():
    draw = random.Random(1)
    for _ in range(2000):
        token = "hush" + "".join(draw.choices("a:/@?;,%#+= ", k=4))
        hosts = tuple(draw.choices(["a:1", "b.c:1109", "[::1]:2"], k=draw.randint(1, 3)))
        url = (address := Address("ayders", token, hosts, "shop", "ca=/a.pem")).url(token)
        assert address_of(url) == address
        at = draw.randrange(len(url))
        try:
            address_of(url[:at] + draw.choice(":/@?;,") + url[at + 1 :])
        except ImproperlyConfigured as error:
            assert "hush" not in str(error)

        parts, words = (draw.choices(it, k=draw.randint(0, 4)) for it in ("ab*#", "ab"))
        expected = re.fullmatch("".join(parts).replace("*", ".").replace("#", ".*"), "".join(words))
        assert Binding("", "topic", ".".join(parts)).matches(".".join(words)) == bool(expected)
