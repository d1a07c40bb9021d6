"""Acts on all tasks of an id, or of a set, over the three priorities and their timers."""

from __future__ import annotations

from dataclasses import dataclass

from .. import _jobs, _keys, _queues, _schedules, _topics
from . import outcomes
from .definition import GROUP, PRIORITIES, Place, encoded, timers_of
from .outcomes import State
from .space import Space


@dataclass(frozen=True)
class TaskCounts:
    """The tasks of a set, over all priorities."""

    waiting: int = 0
    running: int = 0
    scheduled: int = 0
    """Those that wait for a delay, a backoff or an earlier send of their id. Not the timers."""
    dead: int = 0
    is_paused: bool = False


async def cancel(space: Space, name: str, id: str) -> bool:
    cluster, key, is_taken = space.cluster, f"{name}/{id}", False
    for priority, topic in zip(PRIORITIES, space.topics, strict=True):
        # Timers go first: one that fires meanwhile is then found as a job.
        for timer in timers_of(key):
            if found := await _schedules.get(cluster, topic, timer):
                await _schedules.cancel(cluster, topic, timer)
                is_taken |= bool(found.next_times) or found.is_paused
        job = await outcomes.oldest_job(cluster, topic, key)
        partition, offset = (job.partition, job.offset) if job else (0, 0)
        place = Place(space.name, priority, partition, name, id, offset)
        is_taken |= await outcomes.take(cluster, place, job)
    await outcomes.end_throttle(cluster, space.name, name, id)
    return is_taken


async def state(space: Space, name: str, id: str) -> State:
    cluster, key, is_waiting = space.cluster, f"{name}/{id}", False
    for topic in space.topics:
        for timer in timers_of(key):
            found = await _schedules.get(cluster, topic, timer)
            is_waiting |= bool(found and found.next_times and not found.is_paused)
        for job in await outcomes.first_jobs(cluster, topic, key):
            if job.state == "leased":
                return "running"
            is_waiting = True
    return "waiting" if is_waiting else await _newest_outcome(space, name, id)


async def _newest_outcome(space: Space, name: str, id: str) -> State:
    cluster, last = space.cluster, dict[tuple[str, int], _keys.Entry]()
    for priority, topic in zip(PRIORITIES, space.topics, strict=True):
        for partition in range(len((await _topics.get(cluster, topic)).partitions)):
            prefix = f"{space.name}.results/r/{priority}/{partition}/{encoded(name, id)}/"
            async for page in _keys.entries(cluster, prefix):
                if page:
                    last[topic, partition] = page[-1]
    # Keys have no time, so their records decide. One that retention has removed is the oldest.
    times = dict.fromkeys(last, 0)
    for (topic, partition), entry in last.items() if len(last) > 1 else ():
        path, offset = f"/broker/consume/{topic}/{GROUP}/{partition}", int(entry.key[-16:])
        reply = await cluster.get(
            path, offset=offset, limit=1, encoding="b64", strict=0, consistency="linearizable"
        )
        for wire in reply["messages"]:
            times[topic, partition] = wire["timestamp_ms"] if wire["offset"] == offset else 0
    newest = max(times, key=lambda it: times[it], default=None)
    return "ended" if newest is None else outcomes.status_of(last[newest].json()).state


async def counts(space: Space) -> TaskCounts:
    queues = [await _queues.get(space.cluster, topic, GROUP) for topic in space.topics]
    return TaskCounts(
        sum(it.ready for it in queues),
        sum(it.leased for it in queues),
        sum(it.delayed for it in queues),
        sum(it.dead for it in queues),
        all(it.is_paused for it in queues),
    )


async def pause(space: Space) -> None:
    for topic in reversed(space.topics):
        await _queues.pause(space.cluster, topic, GROUP)


async def resume(space: Space) -> None:
    for topic in space.topics:
        await _queues.resume(space.cluster, topic, GROUP)


async def empty(space: Space) -> int:
    cluster, count = space.cluster, 0
    for topic in space.topics:
        async for debounces in _schedules.schedules(cluster, topic, prefix="/"):
            for timer in debounces:
                if timer.next_times:
                    count += await _schedules.cancel(cluster, topic, timer.name) == "cancelled"
        count += (await _jobs.empty(cluster, topic, GROUP)).count
    # Throttles, and the errors of tasks that waited for a retry.
    for prefix in ("t/", "e/"):
        await space.delete_keys(prefix)
    return count
