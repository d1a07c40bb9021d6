"""Reads what has become of a task, waits for it, and cancels it."""

from __future__ import annotations

import asyncio
from base64 import b64decode
from contextlib import aclosing, suppress
from dataclasses import dataclass
from time import time
from typing import Any, Generic, Literal, NamedTuple

from .. import _jobs, _keys, _topics
from .._cluster import Cluster, group_path, one_call, optional_keys
from .._errors import AyderError, is_transient, unless
from .._records import Content, Wire
from .._runtime import runtime
from .definition import DAY, GROUP, Place, R_co, error_outcome, throttle_key
from .last_errors import LastErrors

State = Literal["waiting", "running", "done", "failed", "cancelled", "ended"]

STATES_OF_JOBS: dict[str, State] = {"ready": "waiting", "delayed": "waiting", "leased": "running"}
STATES_OF_ERRORS: dict[str, State] = {"cancelled": "cancelled", "result_unavailable": "done"}
SEARCH_SECONDS = 1
READS_MAX = 8
FIRST_LOOK_SECONDS = 0.25
SHORT_WAIT_SECONDS = 1
LOOK_SECONDS_MAX = 10
LINGER_SECONDS = 1
NOTES_MAX = 1000


@dataclass(frozen=True)
class TaskStatus(Generic[R_co]):
    """A task at one moment. It is `ended` if it has left its queue without a stored outcome."""

    state: State
    attempts: int = 0
    """How often it was begun. 0 once it is done or cancelled, or if it failed long ago."""
    result: R_co | None = None
    error: AyderError | None = None
    """What `result()` raises. The `message` of a failure is its whole reason, with the trace."""


class Found(NamedTuple):
    offset: int
    value: Any


def status_of(outcome: Wire, attempts: int = 0) -> TaskStatus[Any]:
    if "error" not in outcome:
        return TaskStatus("done", attempts, outcome.get("result"))
    error = AyderError(outcome["error"]["code"], outcome["error"]["message"])
    return TaskStatus(STATES_OF_ERRORS.get(error.code, "failed"), attempts, None, error)


async def read(cluster: Cluster, place: Place, kind: Literal["r", "p"]) -> Found | None:
    """With an id, a later send can have run in this one's place."""
    if place.id is None:
        entry = await _keys.get(cluster, place.key(kind))
        return None if entry is None else Found(place.offset, entry.json())
    prefix = f"{kind}/{place.stem}"
    after = f"{prefix}{place.offset - 1:016d}" if place.offset else None
    path = f"/kv/{place.space}.results"
    page = await cluster.get(path, prefix=prefix, after=after, limit=1, values=1)
    for one in page["keys"]:
        return Found(int(one["key"][-16:]), Content(b64decode(one["value"])).json())
    return None


def _counts_for(place: Place, found: Found, has_ended: bool) -> bool:
    """Whether a send shares an outcome. It may have succeeded before, and stored nothing."""
    if found.offset == place.offset:
        return True
    if "from" not in found.value:
        return not has_ended
    # A job that had begun may have had this send merged into it.
    return bool(found.value["from"] <= place.offset or (found.value.get("begun") and not has_ended))


@one_call
async def look(
    cluster: Cluster, place: Place, is_thorough: bool = True, has_ended: bool = False
) -> TaskStatus[Any]:
    """Unless it is thorough, a task without an outcome is not looked up in its queue.

    `has_ended`: it was seen to have ended, so later sends of its id are no longer its own.
    """

    async def unsettled(offset: int, follows: bool) -> TaskStatus[Any] | None:
        job = await cluster.get(f"{group_path(place.topic, GROUP)}/jobs/{place.partition}/{offset}")
        job = job.get("successor", job) if follows else job
        state = STATES_OF_JOBS.get(job["state"])
        return None if state is None else TaskStatus(state, job["attempts"])

    found = await read(cluster, place, "r")
    if not found and not is_thorough:
        return TaskStatus("waiting")
    # A worker stores an outcome before the job is settled, or with it. So once the job is, no
    # earlier outcome can appear.
    if not found or found.offset != place.offset:
        if status := await unsettled(
            place.offset, place.id is not None and not (found or has_ended)
        ):
            return status
        found = await read(cluster, place, "r")
    if not found or not _counts_for(place, found, has_ended):
        return TaskStatus("ended")
    ended = status_of(found.value)
    # An error counts only while its job is dead.
    return (ended.state == "failed" and await unsettled(found.offset, False)) or ended


async def describe_task(cluster: Cluster, place: Place, has_ended: bool) -> TaskStatus[Any]:
    """Like `look`, with the attempts of a failed task, if its dead letter is a recent one."""
    status = await look(cluster, place, True, has_ended)
    if status.state == "failed" and (found := await read(cluster, place, "r")):
        key = None if place.id is None else f"{place.name}/{place.id}"
        with unless("forbidden"):
            path = f"{group_path(place.topic, GROUP)}/jobs"
            page = await cluster.get(path, state="dead", order="newest", key=key, limit=100)
            for dead in page["jobs"]:
                if (dead["partition"], dead["offset"]) == (place.partition, found.offset):
                    return status_of(found.value, dead["attempts"])
    return status


async def put_error(
    cluster: Cluster, place: Place, outcome: Wire, ttl: float, replaces: bool = False
) -> None:
    cas = None if replaces else 0
    with optional_keys(), unless("cas_mismatch"):
        await _keys.put(cluster, place.key("r"), outcome, cas=cas, ttl=ttl)


async def first_jobs(cluster: Cluster, topic: str, key: str) -> list[_jobs.JobInfo]:
    """A key's first job in each state. They are read in the order in which a job passes them."""
    found = []
    for state in ("delayed", "ready", "leased"):
        async with aclosing(_jobs.jobs(cluster, topic, GROUP, state=state, key=key)) as pages:
            async for page in pages:
                if page:
                    found.append(page[0])
                    break
    return found


async def oldest_job(cluster: Cluster, topic: str, key: str) -> _jobs.JobInfo | None:
    """A search by key reads the whole backlog, so a cancellation soon goes on without it."""
    jobs: list[_jobs.JobInfo] = []
    with suppress(asyncio.TimeoutError), unless("forbidden"):
        jobs = await asyncio.wait_for(first_jobs(cluster, topic, key), SEARCH_SECONDS)
    return min(jobs, key=lambda job: (job.offset, -job.attempts), default=None)


async def end_throttle(cluster: Cluster, space: str, name: str, id: str) -> None:
    with unless("forbidden"):
        await _keys.delete(cluster, throttle_key(space, name, id))


async def cancel(cluster: Cluster, place: Place) -> bool:
    if place.id is None:
        return await take(cluster, place, None)
    oldest = await oldest_job(cluster, place.topic, f"{place.name}/{place.id}")
    is_taken = await take(cluster, place, oldest)
    await end_throttle(cluster, place.space, place.name, place.id)
    return is_taken


async def take(cluster: Cluster, place: Place, oldest: _jobs.JobInfo | None) -> bool:
    """Cancels a send, or all of its id from `oldest` on, and stores that as their outcome."""
    last, taken = place.offset, 0
    which: Wire = {"partition": place.partition, "offset": place.offset}
    if place.id is not None:
        which = {"key": f"{place.name}/{place.id}"}
        last = max(
            last, (await _topics.get(cluster, place.topic)).partitions[place.partition].stop - 1
        )
    while True:
        moved = await _jobs.cancel(cluster, place.topic, GROUP, **which)
        taken += moved.count + moved.cancelled
        if not moved.more:
            break
    if taken:
        at = place._replace(offset=last)
        outcome = error_outcome("cancelled", "The task was cancelled")
        outcome["ended_ms"] = int(time() * 1000)
        if oldest is not None:
            lowest = oldest.offset if oldest.merged_from is None else oldest.merged_from
            outcome |= {"from": lowest} | ({"begun": True} if oldest.attempts else {})
        # Without room for its outcome, the task is `ended`.
        with unless("overloaded"):
            await put_error(cluster, at, outcome, DAY, not place.id)
        if oldest is None or oldest.attempts:
            await LastErrors(cluster, place.space).forget(place)
    return taken > 0


async def _next_within(arrived: asyncio.Queue[Found | None], seconds: float) -> Found | None:
    """Before Python 3.12, `wait_for` would take a task and three more turns of the loop."""

    def give_up() -> None:
        if arrived.empty():
            arrived.put_nowait(None)

    timer = asyncio.get_running_loop().call_later(seconds, give_up)
    try:
        return await arrived.get()
    finally:
        timer.cancel()


class Unanswered:
    """The sends whose outcomes a running watch has yet to bring. They need no first look."""

    def __init__(self) -> None:
        # By the outcome's key. False if that has come, which can be before the reply to the send.
        self._notes: dict[str, bool] = {}

    @property
    def is_full(self) -> bool:
        return len(self._notes) >= NOTES_MAX

    def add(self, place: Place) -> None:
        if not self.is_full:
            self._notes.setdefault(place.key("r"), True)

    def answer(self, key: str) -> None:
        self._notes[key] = False

    def take(self, place: Place) -> bool:
        return self._notes.pop(place.key("r"), False)


class Waiting:
    """All who wait for results. They share one watch, and look at their tasks now and then."""

    def __init__(self, cluster: Cluster, space: str) -> None:
        self._cluster, self._namespace = cluster, f"{space}.results"
        # By the key of an outcome without its offset.
        self._waiters: dict[str, dict[asyncio.Queue[Found | None], Place]] = {}
        self._reads = asyncio.Semaphore(READS_MAX)
        self._watch: asyncio.Task[None] | None = None
        self._has_begun = asyncio.Event()
        self._closing: asyncio.TimerHandle | None = None
        self.unanswered: Unanswered | None = None
        """Read it before a send: one that is made later may have missed the outcome."""

    async def outcome(
        self, place: Place, seconds: float | None, has_ended: bool
    ) -> TaskStatus[Any]:
        # A stalled watch must not make a short wait miss a stored result.
        if seconds is not None and seconds < SHORT_WAIT_SECONDS and self.unanswered is not None:
            self.unanswered.take(place)
        try:
            if seconds != 0:
                return await asyncio.wait_for(self._wait(place, has_ended), seconds)
            status = await look(self._cluster, place, True, has_ended)
            if status.state not in ("waiting", "running"):
                return status
        except asyncio.TimeoutError:
            pass
        raise AyderError("timed_out", f"The task {place} has not ended in {seconds} s")

    async def _wait(self, place: Place, has_ended: bool) -> TaskStatus[Any]:
        loop, stem = asyncio.get_running_loop(), place.key("r")[:-16]
        arrived: asyncio.Queue[Found | None] = asyncio.Queue(1)
        self._waiters.setdefault(stem, {})[arrived] = place
        if self._closing is not None:
            self._closing.cancel()
        try:
            return await self._follow(place, arrived, has_ended)
        finally:
            del self._waiters[stem][arrived]
            if not self._waiters[stem]:
                del self._waiters[stem]
            if not self._waiters:
                self._closing = loop.call_later(LINGER_SECONDS, self._close)

    def _close(self) -> None:
        if self._watch is not None:
            self._watch.cancel()
        self._watch = self.unanswered = None

    async def _follow(
        self, place: Place, arrived: asyncio.Queue[Found | None], has_ended: bool
    ) -> TaskStatus[Any]:
        pause, is_thorough, was_ended = FIRST_LOOK_SECONDS, False, False
        is_unanswered = self.unanswered is not None and self.unanswered.take(place)
        status: TaskStatus[Any] = TaskStatus("waiting")
        while True:
            if self._watch is None or self._watch.done():
                self._has_begun = asyncio.Event()
                self._watch = runtime().spawn(self._listen(self._has_begun))
            await self._has_begun.wait()
            try:
                if is_thorough or not is_unanswered:
                    async with self._reads:
                        status = await look(self._cluster, place, is_thorough, has_ended)
            except AyderError as error:
                if not is_transient(error):
                    raise
                await asyncio.sleep(FIRST_LOOK_SECONDS)
                continue
            if status.state not in ("waiting", "running") and (
                was_ended or status.state != "ended"
            ):
                return status
            is_thorough, was_ended = True, status.state == "ended"
            if (found := await _next_within(arrived, pause)) is None:
                pause = min(2 * pause, LOOK_SECONDS_MAX)
                continue
            # The outcome of a later send counts only if no earlier one comes before it.
            if found.offset == place.offset and status_of(found.value).state != "failed":
                return status_of(found.value)
            pause = FIRST_LOOK_SECONDS

    async def _listen(self, has_begun: asyncio.Event) -> None:
        try:
            page = await self._cluster.get(f"/kv/{self._namespace}", prefix="r/", limit=1)
            self.unanswered = Unanswered()
            has_begun.set()
            watch = _keys.watch(self._cluster, f"{self._namespace}/r/", start=page["batch_id"] + 1)
            async with aclosing(watch) as pages:
                async for events in pages:
                    for event in events:
                        if event.entry is not None:
                            self._tell(event.entry)
        except (AyderError, ValueError) as error:
            self._cluster.warn(f"The watch of {self._namespace} begins anew: {error}")
        finally:
            self.unanswered = None
            has_begun.set()

    def _tell(self, entry: _keys.Entry) -> None:
        if self.unanswered is not None:
            self.unanswered.answer(entry.key)
            if self.unanswered.is_full:
                self.unanswered = Unanswered()
        for arrived, place in self._waiters.get(entry.key[:-16], {}).items():
            offset = int(entry.key[-16:])
            is_own = offset == place.offset or (offset > place.offset and place.id is not None)
            if is_own and not arrived.full():
                arrived.put_nowait(Found(offset, entry.json()))
