"""Runs dead tasks again, or discards them. Those that die meanwhile stay."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from .. import _topics
from .._cluster import Call
from .._records import Wire, dumps, given
from . import board
from .board import TaskChoice
from .definition import GROUP, Place
from .space import Space

STEP = 1000
KEYS_PAGE: Wire = {"only": "keys", "limit": STEP, "consistency": "linearizable"}


@dataclass(frozen=True)
class TasksRetried:
    """What a retry has done."""

    retried: int = 0
    superseded: int = 0
    """Tasks that stay dead, because their id has a later send, or may have had one."""


class Letter(NamedTuple):
    partition: int
    offset: int
    task: Place


class NewestSends:
    """The newest send of some ids. Nothing indexes ids, so it reads all since the oldest task."""

    def __init__(self, space: Space, tasks: list[Place]) -> None:
        self._space = space
        self._tasks = [it for it in tasks if it.id is not None]
        # By key: its time, and its topic, partition and offset.
        self._newest: dict[str, tuple[int, tuple[object, ...]]] = {
            f"{it.name}/{it.id}": (0, ()) for it in self._tasks
        }
        self._cursors: dict[tuple[str, int], Wire] = {}

    async def begin(self) -> None:
        newest_first = sorted(self._tasks, key=lambda it: -it.offset)
        oldest = {(it.topic, it.partition): it for it in newest_first}.values()
        jobs = [await board.job_at(self._space, it) or {} for it in oldest]
        for topic in self._space.topics if jobs else ():
            since_ms = min(job.get("timestamp_ms") or 0 for job in jobs)
            for partition in range(len((await _topics.get(self._space.cluster, topic)).partitions)):
                self._cursors[topic, partition] = {"since_ms": since_ms}
        await self.catch_up()

    async def catch_up(self) -> None:
        for topic, partition in self._cursors:
            while await self._read_page(topic, partition):
                pass

    async def _read_page(self, topic: str, partition: int) -> bool:
        path, start = (
            f"/broker/consume/{topic}/{GROUP}/{partition}",
            self._cursors[topic, partition],
        )
        page = await self._space.cluster.get(path, **KEYS_PAGE, **start, strict=0)
        for record in page["messages"]:
            key, sent_ms = record.get("key"), record["timestamp_ms"]
            if key not in self._newest or sent_ms < self._newest[key][0]:
                continue
            newest_ms, place = self._newest[key]
            # Nothing orders the sends of two priorities within a millisecond.
            is_tie = sent_ms == newest_ms and place[:2] != (topic, partition)
            self._newest[key] = sent_ms, () if is_tie else (topic, partition, record["offset"])
        self._cursors[topic, partition] = {"offset": page["next_offset"]}
        return bool(page["truncated"])

    def supersede(self, task: Place) -> bool:
        """Also true if retention has deleted its record, and with it perhaps a later send."""
        newest = None if task.id is None else self._newest.get(f"{task.name}/{task.id}")
        return newest is not None and newest[1] != (task.topic, task.partition, task.offset)


async def _steps_of(space: Space, choice: TaskChoice) -> list[list[Letter]]:
    """The chosen letters, oldest first, and as many together as one request takes."""
    jobs = board.jobs_of(space, "dead", choice)
    letters = sorted([Letter(**job["letter"], task=board.place_of(job)) async for job in jobs])
    return [
        list(step) for _, step in groupby(letters, lambda it: (it.partition, it.offset // STEP))
    ]


def _chosen(space: Space, choice: TaskChoice, letters: list[Letter], is_first: bool) -> Wire:
    return given(
        header="task" if "name" in choice else None,
        header_value=choice.get("name"),
        key=board.key_of(choice),
        cause=choice.get("cause"),
        topic=f"{space.name}.{choice['priority']}" if "priority" in choice else None,
        partition=letters[0].partition,
        # From the oldest letter on, so that the node can free its marks of earlier redrives.
        offset=None if is_first else letters[0].offset,
        last_offset=letters[-1].offset,
    )


async def _post(space: Space, verb: str, which: Wire, chosen: int) -> int:
    """Takes the `chosen` letters that `which` names, and returns how many of them it could."""
    body = {"from": f"{space.name}.dead", "group": GROUP, "limit": STEP, **which}
    call = Call("POST", f"/broker/{verb}", dumps(body), is_repeatable=True)
    reply = await space.cluster.send(call)
    if skipped := int(reply["skipped"]):
        space.cluster.warn(
            f"Dead tasks of {space.name} were left out, because this user's rights exclude their "
            f"topic or the group {GROUP}, or because they are damaged or cancelled"
        )
    taken = int(reply["redriven" if verb == "redrive" else "discarded"])
    # The reply lacks what a failed attempt took. Even a refusal can follow some of the work.
    return max(taken, chosen - skipped) if call.has_failed else taken


async def _take_one(space: Space, verb: str, address: object, choice: TaskChoice) -> int:
    if choice:
        raise TypeError(f"An address excludes {min(choice)}")
    job = await board.find(space, address)
    return await _post(space, verb, job["letter"], 1) if job and "letter" in job else 0


async def retry(
    space: Space, address: object, choice: TaskChoice, include_superseded: bool
) -> TasksRetried:
    if address is not ...:
        return TasksRetried(await _take_one(space, "redrive", address, choice))
    steps = await _steps_of(space, choice)
    sends = NewestSends(
        space, [] if include_superseded else [it.task for step in steps for it in step]
    )
    await sends.begin()
    retried = superseded = 0
    for step in steps:
        left = step
        while left:
            await sends.catch_up()
            is_superseded, same = next(groupby(left, lambda it: sends.supersede(it.task)))
            letters = list(same)
            if is_superseded:
                superseded += len(letters)
            else:
                which = _chosen(space, choice, letters, left is steps[0])
                retried += await _post(space, "redrive", which, len(letters))
            left = left[len(letters) :]
    return TasksRetried(retried, superseded)


async def retry_all(space: Space) -> int:
    done = await retry(space, ..., {}, False)
    if done.superseded:
        space.cluster.warn(
            f"{done.superseded} tasks of {space.name} stay dead, because a later send of the same "
            "id may have replaced them: retry(include_superseded=True) runs them"
        )
    return done.retried


async def discard(space: Space, address: object, choice: TaskChoice) -> int:
    if address is not ...:
        return await _take_one(space, "discard-dead", address, choice)
    count = 0
    for at, step in enumerate(await _steps_of(space, choice)):
        count += await _post(
            space, "discard-dead", _chosen(space, choice, step, at == 0), len(step)
        )
    return count
