"""Creates, describes and administers work queues."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from types import EllipsisType
from typing import TYPE_CHECKING, Literal, TypedDict

from ._cluster import Cluster, group_path, one_call
from ._errors import AyderError, unless
from ._keys import pages
from ._records import MILLISECOND, Duration, Key, Wire, field_of, ms_of, time_of
from ._transaction import check_names

if TYPE_CHECKING:
    from typing_extensions import Unpack

MISSING = ("not_found", "topic_not_found", "wrong_group_mode")


class QueueSettings(TypedDict, total=False):
    """The settings of a work queue. One that is left out keeps its value, or gets the default."""

    lease: Duration
    max_attempts: int
    backoff: Sequence[Duration]
    order: Literal["none", "key"]
    dead_letter: str | None
    retain: bool
    start: Literal["earliest", "latest"]
    timeout: Duration | None
    rate: tuple[int, Duration] | None
    """So many jobs in so much time, for all workers together."""
    coalesce: bool
    """With `order="key"`: of the due jobs of a key, only the newest runs."""
    max_leased: int | None
    """The most jobs that run at once, in all workers together."""


@dataclass(frozen=True)
class RetainingJob:
    """The oldest unsettled job of a partition, at which retention stops."""

    partition: int
    offset: int
    bytes: int
    state: Literal["leased", "paused", "delayed", "ready", "unread"]
    until: datetime | None
    """When its lease, delay or backoff ends."""


@dataclass(frozen=True)
class QueueStatus:
    """The settings of a queue, and how many jobs are in which state."""

    settings: QueueSettings
    is_paused: bool
    paused_keys: list[bytes]
    ready: int
    leased: int
    delayed: int
    dead: int
    lost: int
    waiting_workers: int
    trouble: str | None
    """Why the queue cannot hand out or give up jobs."""
    topic: str = ""
    group: str = ""
    dead_kept: int = 0
    """The dead jobs that the queue keeps itself, for want of a dead-letter topic."""
    done: int = 0
    """Like the rest, counted by the leader since its start."""
    retried: int = 0
    merged: int = 0
    forgotten: int = 0
    retained_bytes: int | None = None
    """Estimated bytes that `retain` keeps on the disk beyond the retention."""
    retaining_job: RetainingJob | None = None
    """The job that keeps most of them."""


def wire_settings(settings: QueueSettings) -> Wire:
    check_names("A queue", settings, QueueSettings)
    wire: Wire = {"mode": "queue", **settings}
    for name in ("lease", "timeout"):
        if name in wire:
            wire[f"{name}_ms"] = ms_of(wire.pop(name))
    if "backoff" in wire:
        wire["backoff_ms"] = [ms_of(pause) for pause in wire.pop("backoff")]
    if "start" in wire:
        wire["from"] = wire.pop("start")
    if (rate := settings.get("rate")) is not None:
        wire["rate"] = {"max": rate[0], "per_ms": ms_of(rate[1])}
    return wire


async def describe(cluster: Cluster, topic: str, group: str) -> Wire:
    # With `members`, the leader answers: a follower may not know a new queue yet.
    wire: Wire = await cluster.get(group_path(topic, group), members=1)
    if wire.get("mode") != "queue":
        raise AyderError("wrong_group_mode", f"Group {group} of {topic} is no work queue")
    return wire


@one_call
async def set_up(cluster: Cluster, topic: str, group: str, settings: Wire) -> Wire:
    """Creates a queue and its topic, or changes the given settings. Returns all settings."""

    async def send() -> Wire:
        terms: Wire = await cluster.request(
            "PUT", group_path(topic, group), settings, repeatable=True
        )
        return terms

    with unless("topic_not_found"):
        return await send()
    with unless("topic_exists"):
        await cluster.request("POST", "/broker/topics", {"name": topic}, repeatable=True)
    return await send()


async def open_queue(cluster: Cluster, topic: str, group: str, settings: Wire | None) -> Wire:
    """Sets a queue up for a worker. One that may not do so uses the queue that exists."""
    if settings is None:
        with unless(*MISSING):
            return await describe(cluster, topic, group)
    wanted = settings or {"mode": "queue"}
    try:
        return await set_up(cluster, topic, group, wanted)
    except AyderError as error:
        if error.code == "forbidden":
            with unless(*MISSING):
                terms = await describe(cluster, topic, group)
                kept = {name: terms.get(name, it) for name, it in wanted.items()}
                if kept != wanted:
                    cluster.warn(f"The worker of {topic}/{group} may not change its queue: {kept}")
                return terms
        raise


async def put(cluster: Cluster, topic: str, group: str, **settings: Unpack[QueueSettings]) -> None:
    """Creates a queue and its topic, or changes the given settings."""
    await set_up(cluster, topic, group, wire_settings(settings))


async def get(cluster: Cluster, topic: str, group: str) -> QueueStatus:
    """Describes a queue. Raises `not_found` if there is none."""
    return _status_of(await describe(cluster, topic, group))


async def queues(
    cluster: Cluster, topic: str | None = None
) -> AsyncGenerator[list[QueueStatus], None]:
    """Yields all queues, or those of one topic, sorted by topic and group."""
    async for page in pages(cluster, "/broker/queues", topic=topic):
        yield [_status_of(wire) for wire in page["queues"]]


def _status_of(wire: Wire) -> QueueStatus:
    rate, keys = wire["rate"], wire["paused_keys"]
    settings = QueueSettings(
        lease=wire["lease_ms"] * MILLISECOND,
        max_attempts=wire["max_attempts"],
        backoff=[ms * MILLISECOND for ms in wire["backoff_ms"]],
        order=wire["order"],
        dead_letter=wire["dead_letter"],
        retain=wire["retain"],
        timeout=wire["timeout_ms"] and wire["timeout_ms"] * MILLISECOND,
        rate=rate and (rate["max"], rate["per_ms"] * MILLISECOND),
        coalesce=wire["coalesce"],
        max_leased=wire["max_leased"],
    )
    paused = [one["key"].encode() if "key" in one else b64decode(one["key_b64"]) for one in keys]
    counts = ("ready", "leased", "delayed", "dead", "lost", "waiting_workers", "trouble")
    more = (
        "topic",
        "group",
        "dead_kept",
        "done",
        "retried",
        "merged",
        "forgotten",
        "retained_bytes",
    )
    known = {name: wire[name] for name in (*counts, *more) if name in wire}
    if job := wire.get("retaining_job"):
        until = time_of(job["until_ms"]) if "until_ms" in job else None
        known["retaining_job"] = RetainingJob(
            job["partition"], job["offset"], job["bytes"], job["state"], until
        )
    return QueueStatus(settings, wire["paused"], paused, **known)


def only(key: Key | EllipsisType) -> Wire:
    if key is None:
        raise TypeError("key is None: leave it out to mean all keys")
    return {} if key is ... else field_of("key", key)


async def pause(cluster: Cluster, topic: str, group: str, *, key: Key | EllipsisType = ...) -> None:
    """Stops the handing out of jobs, or of those of one key. Workers keep what they have."""
    await cluster.request("POST", f"{group_path(topic, group)}/pause", only(key), repeatable=True)


async def resume(
    cluster: Cluster, topic: str, group: str, *, key: Key | EllipsisType = ...
) -> None:
    """Ends a pause of the queue, or of one key."""
    await cluster.request("POST", f"{group_path(topic, group)}/resume", only(key), repeatable=True)


async def has_ready(cluster: Cluster, topic: str, group: str) -> bool:
    """Whether only its rate or `max_leased` may keep a job in the queue. In doubt: True."""
    with suppress(AyderError):
        status = await get(cluster, topic, group)
        if status.ready == 0 or status.is_paused or not status.paused_keys:
            return status.ready > 0 and not status.is_paused
        # The first job of a paused key counts as ready.
        path = f"{group_path(topic, group)}/jobs"
        async for page in pages(cluster, path, state="ready", encoding="b64", limit=100):
            if any(
                b64decode(job.get("key_b64", "")) not in status.paused_keys for job in page["jobs"]
            ):
                return True
        return False
    return True
