"""Lists, drops and brings back the jobs of a work queue."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from types import EllipsisType
from typing import Literal

from ._cluster import Cluster, group_path
from ._keys import pages
from ._queues import only
from ._records import Content, Key, Wire, bytes_of, given, text_of, time_of

DISCARD_MAX = 10_000

Listed = Literal["ready", "leased", "delayed", "dead"]
Dropped = Literal["waiting", "dead", "leased", "unsettled"]


class JobInfo(Content):
    """A job in its queue. Its key and its value are cut after 1,024 bytes."""

    def __init__(self, state: Listed | Literal["settled"], wire: Wire) -> None:
        value = b64decode(wire.get("value_b64") or "")
        self.is_cut: bool = wire.get("value_bytes", 0) > len(value)
        """Whether the record's value is longer than `value`."""
        super().__init__(value, self.is_cut)
        self.state = state
        self.partition: int = wire["partition"]
        self.offset: int = wire["offset"]
        self.key_bytes = None if wire.get("key_b64") is None else b64decode(wire["key_b64"])
        self._key_size: int = wire.get("key_bytes", 0)
        self.headers: dict[str, str] = wire.get("headers", {})
        self.attempts: int = wire.get("attempts", 0)
        self.merged_from: int | None = wire.get("merged_from")
        """The lowest offset that was merged into it, if the node remembers one."""
        self.reason: str | None = wire.get("reason")
        """Why it is dead, or delayed: `delay`, `backoff` or `key`."""
        self.stack_trace: str | None = wire.get("stack_trace")
        self.timestamp = None if wire.get("timestamp_ms") is None else time_of(wire["timestamp_ms"])
        self.until = time_of(wire["until_ms"]) if "until_ms" in wire else None
        """When its lease, delay or backoff ends."""

    @property
    def key(self) -> str | None:
        """Raises ValueError if it is not UTF-8."""
        key = self.key_bytes
        return None if key is None else text_of(key, "key_bytes", self._key_size > len(key))

    def __repr__(self) -> str:
        return f"<JobInfo {self.partition}/{self.offset} {self.state}>"


@dataclass(frozen=True)
class Moved:
    """How many jobs a discard or a redrive has moved."""

    count: int
    skipped: int
    """Those that a worker has, or that cannot be given back."""
    more: bool
    """Whether it has stopped at its limit."""
    cancelled: int = 0
    """The running jobs that it has cancelled."""


async def jobs(
    cluster: Cluster,
    topic: str,
    group: str,
    *,
    state: Listed = "ready",
    key: Key | None = None,
    order: Literal["offset", "newest"] | None = None,
) -> AsyncGenerator[list[JobInfo], None]:
    """Yields the jobs in one state, by partition and offset. `newest` is for dead ones."""
    path, wanted = f"{group_path(topic, group)}/jobs", None if key is None else bytes_of(key)
    async for page in pages(cluster, path, state=state, key=wanted, order=order, encoding="b64"):
        yield [JobInfo(state, wire) for wire in page["jobs"]]


async def job(cluster: Cluster, topic: str, group: str, partition: int, offset: int) -> JobInfo:
    """Reads the state of one job. Raises `not_found` if nothing was written there yet."""
    path = f"{group_path(topic, group)}/jobs/{partition:d}/{offset:d}"
    wire = await cluster.get(path, encoding="b64")
    return JobInfo(wire["state"], {"partition": partition, "offset": offset, **wire})


async def _discard(cluster: Cluster, topic: str, group: str, body: Wire) -> Moved:
    # A second discard could drop jobs that were written after the first.
    reply = await cluster.request("POST", f"{group_path(topic, group)}/discard", body)
    return Moved(reply["discarded"], reply["leased"], reply["more"], reply.get("cancelled", 0))


async def discard(
    cluster: Cluster,
    topic: str,
    group: str,
    *,
    key: Key | EllipsisType = ...,
    partition: int | None = None,
    offset: int | None = None,
    state: Dropped = "waiting",
    limit: int = 1000,
) -> Moved:
    """Drops the jobs of a key, or the one at a partition and offset."""
    body = only(key) | given(partition=partition, offset=offset, state=state, limit=limit)
    return await _discard(cluster, topic, group, body)


async def cancel(
    cluster: Cluster,
    topic: str,
    group: str,
    *,
    key: Key | EllipsisType = ...,
    partition: int | None = None,
    offset: int | None = None,
    limit: int = 1000,
) -> Moved:
    """Like `discard`, for running jobs too. Their workers are told at their next extension."""
    body = only(key) | given(partition=partition, offset=offset, state="unsettled", limit=limit)
    return await _discard(cluster, topic, group, body)


async def empty(cluster: Cluster, topic: str, group: str, *, state: Dropped = "waiting") -> Moved:
    """Drops all jobs in a state, in as many requests as that takes."""
    total = Moved(0, 0, True)
    while total.more:
        body = {"all": True, "state": state, "limit": DISCARD_MAX}
        one = await _discard(cluster, topic, group, body)
        total = Moved(
            total.count + one.count, one.skipped, one.more, total.cancelled + one.cancelled
        )
    return total


async def redrive(
    cluster: Cluster,
    topic: str,
    group: str,
    *,
    key: Key | EllipsisType = ...,
    partition: int | None = None,
    offset: int | None = None,
    limit: int = 1000,
) -> Moved:
    """Gives a queue's dead jobs back to it: all, those of a key, or one.

    After a lost reply, `redriven` lacks the jobs of that reply.
    """
    body = only(key) | given(partition=partition, offset=offset, limit=limit)
    path = f"{group_path(topic, group)}/redrive"
    reply = await cluster.request("POST", path, body, repeatable=True)
    return Moved(reply["redriven"], reply["skipped"], reply["more"])
