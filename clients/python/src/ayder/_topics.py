"""Creates, describes and deletes topics, and runs SQL over them."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal

from ._cluster import Cluster, segment_of
from ._records import EPOCH, MILLISECOND, Duration, Wire, given, ms_of, time_ms, time_of

QUERY_MS_MAX = 120_000


@dataclass(frozen=True)
class Topic:
    """A topic, as one node knows it."""

    name: str
    mode: Literal["sealed", "rocket"]
    partitions: list[range]
    """The offsets that each partition has."""
    bytes: int
    is_closed: bool = False
    expires_at: datetime | None = None
    """The earliest time of its expiry, if it has one."""


def _topic_of(wire: Wire) -> Topic:
    details = wire["partition_details"]
    offsets = [range(one["start_offset"], one["next_offset"]) for one in details]
    size = sum(one["bytes"] for one in details)
    expires_at = time_of(wire["expires_ms"]) if "expires_ms" in wire else None
    return Topic(wire["topic"], wire["mode"], offsets, size, "closed" in wire, expires_at)


async def create(
    cluster: Cluster,
    name: str,
    *,
    partitions: int | None = None,
    mode: Literal["sealed", "rocket"] | None = None,
    ttl: Duration | None = None,
    max_bytes: int | None = None,
    expire_after: Duration | None = None,
    partitioner: Literal["xxhash32", "murmur2", "crc32"] | None = None,
    settings: Mapping[str, str] | None = None,
) -> list[str]:
    """Creates a topic. One that exists keeps its settings, and the result names those that differ.

    It gets more partitions if asked. `settings` have Kafka's names, such as `cleanup.policy`.
    """
    body = given(
        name=name,
        partitions=partitions,
        mode=mode,
        retention=given(ttl_ms=ms_of(ttl), max_bytes=max_bytes) or None,
        expire_after_ms=ms_of(expire_after),
        partitioner=partitioner,
        settings=None if settings is None else dict(settings),
    )
    reply = await cluster.request("POST", "/broker/topics", body, repeatable=True)
    return list(reply.get("differs", ()))


async def get(cluster: Cluster, name: str) -> Topic:
    """Describes a topic. Raises `topic_not_found` if there is none."""
    return _topic_of(await cluster.get(f"/broker/topics/{segment_of(name)}"))


async def topics(cluster: Cluster) -> AsyncGenerator[list[Topic], None]:
    """Yields all topics, sorted by name."""
    after = None
    while True:
        page = await cluster.get("/broker/topics", after=after)
        yield [_topic_of(wire) for wire in page["topics"]]
        if not page["truncated"]:
            return
        after = page["topics"][-1]["topic"]


async def close(cluster: Cluster, name: str) -> None:
    """Closes a topic for good: it takes no more records, and its readers end after the last one."""
    await cluster.request("POST", f"/broker/topics/{segment_of(name)}/close", repeatable=True)


async def delete(cluster: Cluster, name: str) -> None:
    """Deletes a topic. The request is not repeated: it could hit a new topic of that name."""
    await cluster.request("DELETE", f"/broker/topics/{segment_of(name)}")


@dataclass(frozen=True)
class SqlResult:
    """The result of a statement."""

    columns: list[str]
    rows: list[dict[str, Any]]
    """Of two columns with one name, a row has the last."""
    stats: dict[str, Any]
    """As the HTTP API returns it. `covers` is `all` unless a limit has left out records."""


async def sql(
    cluster: Cluster,
    statement: str,
    params: Sequence[str | float | bool | None] | None = None,
    *,
    since: datetime | timedelta | None = None,
    records_max: int | None = None,
) -> SqlResult:
    """Runs one `select`, in which each topic is a table. It sees every acknowledged write."""
    if isinstance(since, timedelta):
        start: str | None = f"{ms_of(since)}ms"
    else:
        ms = time_ms(since)
        start = None if ms is None else (EPOCH + ms * MILLISECOND).isoformat("T", "milliseconds")
    body = given(
        sql=statement,
        params=params,
        since=start,
        records_max=records_max,
        timeout_ms=min(QUERY_MS_MAX, ms_of(cluster.timeout) or 0),
    )
    path = "/broker/sql?consistency=linearizable"
    reply = await cluster.request("POST", path, body, repeatable=True)
    rows = [dict(zip(reply["columns"], row, strict=True)) for row in reply["rows"]]
    return SqlResult(reply["columns"], rows, reply["stats"])
