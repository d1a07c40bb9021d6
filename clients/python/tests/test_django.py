"""The backend for Django's tasks: that of Django 6, or else its backport."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
import threading
from dataclasses import replace
from datetime import datetime, timedelta, timezone
from importlib import import_module
from pathlib import Path

import pytest

from ayder import AyderError

PROJECT = Path(__file__).parent / "django_project"


@pytest.fixture(scope="module")
def shop(node):
    import django
    from django.conf import empty, settings

    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(PROJECT)
        for name, value in {"DJANGO_SETTINGS_MODULE": "config", "AYDER_URL": node.url}.items():
            patch.setenv(name, value)
        django.setup()
        yield import_module("shop.tasks")
    # The workers of other tests must not find Django set up.
    settings._wrapped = empty


@pytest.fixture
def configure(shop, node, name):
    """Gives the test topics of its own. Returns the backend with these options."""
    from django.test import override_settings

    overrides = []

    def override(**options):
        options = {"nodes": node.url, "prefix": name, "backoff": 0.01, **options}
        backend = {"BACKEND": "ayder.django.backend.AyderBackend", "QUEUES": ["default", "mail"]}
        overrides.append(override_settings(TASKS={"default": backend | {"OPTIONS": options}}))
        overrides[-1].enable()
        return shop.framework.task_backends["default"]

    yield override
    for one in reversed(overrides):
        one.disable()


@pytest.fixture
def backend(configure):
    return configure()


@pytest.fixture
def reaches(until):
    def wait(result, status):
        until(lambda: result.refresh() or result.status == status or result.is_finished)
        assert result.status == status, result.errors
        return result

    return wait


def test_a_result_is_right_while_ready_running_and_successful(shop, backend, reaches):
    shop.gate = threading.Event()
    large = "é" * 3000
    sent = shop.wait.using(priority=7, queue_name="mail").enqueue(1, (2, 3), text=large)
    behind = shop.add.using(queue_name="mail").enqueue(1, 2)

    ready = shop.wait.get_result(sent.id)
    assert len(sent.id) < 64
    assert replace(ready, enqueued_at=None) == replace(sent, enqueued_at=None)
    assert (ready.status, ready.args, ready.kwargs) == ("READY", [1, [2, 3]], {"text": large})
    assert (ready.task.priority, ready.task.queue_name, ready.attempts) == (7, "mail", 0)
    assert abs(ready.enqueued_at - sent.enqueued_at) < timedelta(seconds=10)

    with backend.work("mail"):
        try:
            reaches(sent, "RUNNING")
            assert (sent.attempts, sent.finished_at) == (1, None)
            assert sent.started_at == sent.last_attempted_at >= sent.enqueued_at
            assert backend.get_result(behind.id).status == "READY"
        finally:
            shop.gate.set()
        reaches(sent, "SUCCESSFUL")
    assert sent.return_value == {"id": sent.id, "attempt": 1, "status": "RUNNING", "sum": 6}
    assert (sent.errors, sent.attempts) == ([], 1)
    assert sent.finished_at > sent.started_at


@pytest.mark.parametrize("attempts", [None, 3])
def test_each_failed_attempt_has_its_error(shop, configure, reaches, attempts):
    backend = configure(**({"attempts": attempts} if attempts else {}))
    with backend.work("default"):
        failed = reaches(shop.fail.enqueue(until=99), "FAILED")
    assert [error.exception_class for error in failed.errors] == [shop.Refused] * (attempts or 1)
    assert "in fail" in failed.errors[-1].traceback
    assert failed.attempts == (attempts or 1)
    assert failed.started_at <= failed.last_attempted_at <= failed.finished_at


def test_a_task_is_ready_between_attempts_and_keeps_its_errors(
    shop, configure, reaches, until, caplog
):
    with configure(attempts=2, backoff=1).work("default"):
        result = shop.fail.enqueue(until=2)
        until(lambda: result.refresh() or result.errors)
        assert (result.status, result.attempts, result.finished_at) == ("READY", 1, None)
        reaches(result, "SUCCESSFUL")
    assert (result.return_value, result.attempts, len(result.errors)) == (2, 2, 1)
    assert result.started_at < result.last_attempted_at
    assert [one.exc_info[0] for one in caplog.records if one.exc_info] == [shop.Refused]


@pytest.mark.parametrize(
    ("what", "error", "attempts"),
    [
        ("set", TypeError, 1),
        ("nan", TypeError, 1),
        ("huge", ValueError, 1),
        ("exit", SystemExit, 2),
    ],
)
def test_an_odd_end_fails_only_its_task(shop, configure, reaches, what, error, attempts):
    with configure(attempts=2).work("default"):
        failed = reaches(shop.odd.enqueue(what), "FAILED")
        assert reaches(shop.odd.enqueue("none"), "SUCCESSFUL").return_value is None
    assert (failed.errors[-1].exception_class, failed.attempts) == (error, attempts)


def test_a_time_limit_and_a_cancellation_fail_a_task(shop, configure, reaches, ayder, name):
    shop.gate = threading.Event()
    backend = configure(timeout=0.3, attempts=2)
    dropped = shop.add.enqueue(1, 2)
    ayder.tasks(f"{name}.default").handle(f"{name}.default/normal/0/shop.tasks.add//0").cancel()
    assert "cancelled" in reaches(dropped, "FAILED").errors[0].traceback
    with backend.work("default", concurrency=3):
        try:
            late = reaches(shop.wait.enqueue(1, []), "FAILED")
        finally:
            shop.gate.set()
    assert [error.exception_class for error in late.errors] == [AyderError] * 2
    assert late.attempts == 2
    assert backend.get_result(late.id).errors == late.errors


def test_priorities_count_by_their_sign(shop, backend, reaches):
    results = {n: shop.add.using(priority=n).enqueue(n, 0) for n in (-1, -100, 0, 1, 100)}
    with backend.work("default"):
        started = {n: reaches(result, "SUCCESSFUL").started_at for n, result in results.items()}
    assert sorted(started, key=started.get) == [1, 100, 0, -1, -100]


@pytest.mark.parametrize("zone", [timezone(timedelta(hours=9)), None])
def test_run_after_defers(shop, backend, reaches, zone):
    from django.test import override_settings

    with override_settings(USE_TZ=zone is not None), backend.work("default"):
        due = datetime.now(zone) + timedelta(seconds=0.5)
        far = shop.add.using(run_after=due + timedelta(days=400)).enqueue(1, 2)
        result = reaches(shop.add.using(run_after=due).enqueue(1, 2), "SUCCESSFUL")
        assert result.started_at >= backend.get_result(result.id).task.run_after == due
        assert backend.get_result(far.id).status == "READY"


def test_coroutines_share_a_loop_and_end_at_their_time_limit(shop, configure, reaches, until):
    backend = configure(attempts=1)
    with backend.work("default", concurrency=2):
        reaches(shop.leave.enqueue(), "FAILED")
        for result in [shop.linger.enqueue(0.01) for _ in range(4)]:
            reaches(result, "SUCCESSFUL")
    with backend.work("default", timeout=2):
        reaches(shop.linger.enqueue(600), "FAILED")
        until(lambda: len(shop.loops) == 5)
    assert len(set(shop.loops)) == 1


def test_coroutines_and_signals(shop, backend, reaches):
    signals, seen = import_module(f"{shop.framework.__name__}.signals"), []

    def note(sender, task_result, **_):
        seen.append((sender, task_result.status))

    def spoil(**_):
        raise RuntimeError("A receiver's failure is not the task's")

    for one in (signals.task_enqueued, signals.task_started, signals.task_finished):
        one.connect(note)
    signals.task_finished.connect(spoil)
    result = asyncio.run(shop.double.aenqueue(21))
    with backend.work("default"):
        reaches(result, "SUCCESSFUL")
    assert asyncio.run(shop.double.aget_result(result.id)).return_value == 42
    assert seen == [(type(backend), status) for status in ("READY", "RUNNING", "SUCCESSFUL")]


def test_a_record_runs_and_imports_nothing_but_tasks(shop, backend, ayder, name, until, tmp_path):
    tasks, made = ayder.tasks(f"{name}.default"), str(tmp_path / "made")
    paths = ["os.mkdir", "shop.tasks.plain", "shop.tasks.os.mkdir", "shop.tasks.add.func"]
    paths += ["outside.task", "shop.__main__.task", "shop.missing.task", ".", "shop"]
    for path in paths:
        tasks.send(path, {"args": [made]})
    values = [{"args": "ab"}, {"a": 1}, {"priority": 101}, {"token": "/"}, {"run_after": 1e99}]
    malformed = [tasks.send("shop.tasks.add", value) for value in values]
    good = tasks.send("shop.late.Group.triple", {"args": [2]})

    with backend.work("default"):
        assert good.result(30)["value"] == 6
        for handle in malformed:
            with pytest.raises(AyderError, match="Not a task: "):
                handle.result(30)
    queue = ayder.queues.get(f"{name}.default.normal", "tasks")
    assert queue.ready + queue.delayed == len(paths)
    assert not os.path.exists(made)
    assert not {"outside", "shop.__main__"} & sys.modules.keys()


def test_an_id_finds_only_its_own_task(shop, backend, ayder, name):
    errors = import_module(f"{shop.framework.__name__}.exceptions")
    first, second = shop.add.enqueue(1, 2).id, shop.add.enqueue(3, 4).id
    with pytest.raises(errors.TaskResultMismatch):
        shop.double.get_result(first)
    guessed = second[:-16] + first[-16:]
    for wrong in ("", "a/b", None, guessed, first[:-16], "mail-n0-0-", "default-n9-0-", "x-n0-0-"):
        with pytest.raises(errors.TaskResultDoesNotExist):
            backend.get_result(wrong)
    ayder.topics.delete(f"{name}.default.normal")
    ayder.produce(f"{name}.default.normal", {}, headers={"task": "shop.tasks.add"})
    with pytest.raises(errors.TaskResultDoesNotExist):
        backend.get_result(first)


def test_results_expire_or_are_not_stored(shop, configure, reaches, until, ayder, name):
    errors = import_module(f"{shop.framework.__name__}.exceptions")
    with configure(result_ttl=None).work("default"):
        result = shop.add.enqueue(1, 2)
        until(lambda: ayder.queues.job(f"{name}.default.normal", "tasks", 0, 0).state == "settled")
    assert list(ayder.keys.list(f"{name}.default.results")) == []
    with pytest.raises(NotImplementedError):
        result.refresh()
    with configure(result_ttl=1).work("default"):
        result = reaches(shop.add.enqueue(1, 2), "SUCCESSFUL")
    until(lambda: not list(ayder.keys.list(f"{name}.default.results")))
    with pytest.raises(errors.TaskResultDoesNotExist):
        result.refresh()


@pytest.mark.parametrize(
    ("days", "retention"),
    [(30, {"ttl_ms": 7 * 86_400_000}), (1, {"ttl_ms": 3_600_000})],
)
def test_a_result_outlives_its_record(
    shop, configure, reaches, until, ayder, name, days, retention
):
    topic = f"{name}.default.normal"
    ayder.request(
        "POST", "/broker/topics", {"name": topic, "partitions": 1, "retention": retention}
    )
    with configure(result_ttl=timedelta(days=days)).work("default"):
        good = reaches(shop.add.enqueue(1, 2), "SUCCESSFUL")
        bad = reaches(shop.fail.enqueue(until=9), "FAILED")
    ayder.request("POST", "/broker/retention", {"topic": topic, "ttl_ms": 1})
    until(lambda: not ayder.request("GET", f"/broker/consume/{topic}/reader/0")["messages"])
    assert shop.add.get_result(good.id) == good
    assert shop.fail.get_result(bad.id) == bad


def test_an_old_id_gets_no_result_of_a_later_topic(shop, configure, reaches, until, ayder, name):
    topic = f"{name}.default.normal"

    def run(*numbers):
        with configure(result_ttl=timedelta(days=30)).work("default"):
            return reaches(shop.add.enqueue(*numbers), "SUCCESSFUL")

    old = run(1, 2)
    ayder.topics.delete(topic)
    ayder.tasks(f"{name}.default").setup()
    new = run(100, 200)
    ayder.request("POST", "/broker/retention", {"topic": topic, "ttl_ms": 1})
    until(lambda: not ayder.request("GET", f"/broker/consume/{topic}/reader/0")["messages"])

    assert shop.add.get_result(new.id).return_value == 300
    with pytest.raises(Exception, match=old.id) as raised:
        shop.add.get_result(old.id)
    assert raised.typename == "TaskResultDoesNotExist"


def test_mistakes_are_named_at_once(shop, backend, configure):
    from django.core.exceptions import ImproperlyConfigured

    from ayder.django._framework import InvalidTask

    with pytest.raises(InvalidTask, match=r"cannot find a Task at shop\.tasks\.plain"):
        shop.framework.task(shop.plain).enqueue("x")
    with pytest.raises(TypeError):
        shop.add.enqueue({1}, 2)
    backend.queues.clear()
    with pytest.raises(InvalidTask, match="1 to 28"):
        shop.add.using(queue_name="a/b")
    for options in ({"node": "x"}, {"attempts": 0}, {"result_ttl": "1"}, {"prefix": "a b"}):
        with pytest.raises(ImproperlyConfigured, match=next(iter(options))):
            configure(**options)


def test_the_command_serves_all_queues_and_stops_at_sigterm(shop, configure, reaches):
    configure(prefix="django")
    command = [sys.executable, "-m", "django", "ayder_worker"]
    results = [shop.add.using(queue_name=queue).enqueue(1, 2) for queue in ("default", "mail")]
    with subprocess.Popen([*command, "--concurrency", "2"], cwd=PROJECT) as worker:
        try:
            assert [reaches(result, "SUCCESSFUL").return_value for result in results] == [3, 3]
            slow = reaches(shop.odd.enqueue("slow"), "RUNNING")
        finally:
            worker.send_signal(signal.SIGTERM)
    assert worker.returncode == 0
    assert f":{worker.pid}:" in slow.worker_ids[0]
    reaches(slow, "SUCCESSFUL")


def test_the_command_names_what_stops_it(shop, configure):
    from django.core.management import CommandError, call_command

    configure(token="wrong")
    for words, message in [(["--queue", "x"], "'x'"), (["--backend", "x"], "'x'"), ([], "token")]:
        with pytest.raises(CommandError, match=message):
            call_command("ayder_worker", *words)


def test_the_command_runs_tasks_in_children(shop, configure, reaches):
    configure(prefix="django")
    result = shop.double.enqueue(2)
    words = ["ayder_worker", "--queue=default", "--processes=1", "--until-empty"]
    command, env = [sys.executable, "-m", "django", *words], os.environ | {"BROKEN": "1"}
    broken = subprocess.run(command, cwd=PROJECT, env=env, capture_output=True, check=False)
    assert (broken.returncode, b"a bad deployment" in broken.stderr) == (1, True)
    with subprocess.Popen(command, cwd=PROJECT) as worker:
        assert worker.wait(60) == 0
    assert reaches(result, "SUCCESSFUL").return_value == 4
    assert f":{worker.pid}:" not in result.worker_ids[0]


def test_the_command_goes_on_until_all_queues_are_empty(shop, backend):
    from django.core.management import call_command

    first = shop.pass_on.enqueue()
    call_command("ayder_worker", "--until-empty")
    first.refresh()
    assert shop.add.get_result(first.return_value).status == "SUCCESSFUL"


def test_enqueue_can_give_up_early(shop, configure):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        configure(nodes=f"127.0.0.1:{silent.getsockname()[1]}", enqueue_timeout=0.1)
        began = datetime.now()
        with pytest.raises(AyderError, match="unreachable"):
            shop.add.enqueue(1, 2)
    assert datetime.now() - began < timedelta(seconds=10)
