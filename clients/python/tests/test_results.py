"""When a waiter looks at its task, and when it relies on the watch."""

import time

import pytest

from ayder._tasks import outcomes


@pytest.fixture
def nap(ayder, name, monkeypatch):
    """A task whose results are watched already. A pause would outlast every wait."""
    monkeypatch.setattr(outcomes, "FIRST_LOOK_SECONDS", 60)
    monkeypatch.setattr(outcomes, "LINGER_SECONDS", 20)
    tasks = ayder.tasks(name)
    task = tasks.task(lambda seconds: time.sleep(seconds) or 1, name="nap", result_ttl=60)
    with tasks.work():
        task.send(seconds=0).result(10)
        yield task


def test_a_sender_waits_without_a_look(nap, monkeypatch):
    monkeypatch.delattr(outcomes, "look")
    assert nap.send(seconds=0.5).result(10) == 1


@pytest.mark.parametrize("notes", [2, 1000])
def test_an_outcome_before_the_wait_costs_no_pause(nap, monkeypatch, notes):
    monkeypatch.setattr(outcomes, "NOTES_MAX", notes)
    handles = [nap.send(seconds=0) for _ in range(5)]
    time.sleep(0.5)
    assert [handle.result(10) for handle in handles] == [1] * 5
