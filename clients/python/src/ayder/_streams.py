"""Reads a node's stream of Server-Sent Events, and goes on elsewhere if it is lost or not ready."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from datetime import datetime
from time import monotonic
from types import EllipsisType
from typing import TypeVar

from ._by_key import KeyFilter
from ._cluster import Call, Cluster, query_of, segment_of
from ._errors import AyderError
from ._records import Duration, Message, Start, seconds_of, time_ms

T = TypeVar("T")
Event = dict[str, str]
"""The fields `event`, `id` and `data`, as far as a block has them."""

# The id that stands for the first record of every partition.
FROM_FIRST = "-1"
# Parts the offsets of an id from what names their log and their topic.
_ORIGIN = re.compile(":(?=[a-z])")


async def follow(
    cluster: Cluster, path: str, last_id: Callable[[], str | None]
) -> AsyncGenerator[list[Event], None]:
    """Yields the events that arrive together. Each connection begins with the event `open`.

    The first connection has the client's deadline. After that, the stream outlasts any outage,
    and ends only with a closed topic.
    """
    was_open = False
    while True:
        # A client that asks for events by name gets no error status from a node that is not ready.
        headers = {"accept": "*/*"}
        if (known := last_id()) is not None:
            headers["last-event-id"] = known
        is_open, rest = False, b""
        try:
            async with aclosing(cluster.stream(Call("GET", path, headers=headers))) as pieces:
                async for node, piece in pieces:
                    *blocks, rest = (rest + piece).split(b"\n\n")
                    events = [_event_of(block) for block in blocks]
                    yield events if is_open else [{"event": "open"}, *events]
                    was_open = is_open = True
                    if _heed_end(cluster, node, events):
                        return
            if not is_open:
                return
        except AyderError as error:
            if not (was_open and error.is_retriable):
                raise
            if not is_open:
                cluster.warn(f"The stream {path} is interrupted, and keeps trying: {error}")
        await asyncio.sleep(0.1)


def _event_of(block: bytes) -> Event:
    event: Event = {}
    for line in block.decode().split("\n"):
        name, _, value = line.partition(": ")
        event[name] = value
    # The id of an expired token's end is bare, and its data has the whole one.
    if event.get("event") == "end" and (whole := json.loads(event["data"]).get("last_event_id")):
        event["id"] = whole
    return event


def _heed_end(cluster: Cluster, node: str, events: list[Event]) -> bool:
    """Whether the topic is closed. After any other end, the next request continues or fails."""
    end = next((one.get("data", "") for one in events if one.get("event") == "end"), "")
    if "not_ready" in end:
        cluster.turn_away(node, AyderError("not_ready", "The node is not ready"), 0)
    for code in ("records_damaged", "records_missing"):
        if code in end:
            raise AyderError(code, "The next record of the stream cannot be read")
    return '"closed"' in end


class Expiring(list[T]):
    """A page whose items must not be yielded after `end`."""

    def __init__(self, items: list[T], end: float) -> None:
        super().__init__(items)
        self.end = end


def within(
    timeout: Duration | None, pages: AsyncGenerator[list[T], None]
) -> AsyncGenerator[list[T], None]:
    """Makes a stream raise `timed_out` so long after its start."""

    async def limited(seconds: float) -> AsyncGenerator[list[T], None]:
        end = monotonic() + seconds
        async with aclosing(pages):
            try:
                while True:
                    yield Expiring(await asyncio.wait_for(anext(pages), end - monotonic()), end)
            except StopAsyncIteration:
                return
            except asyncio.TimeoutError:
                raise AyderError("timed_out", f"The timeout of {seconds} s is over") from None

    return pages if timeout is None else limited(seconds_of(timeout))


def tail(
    cluster: Cluster,
    topic: str,
    *,
    start: Start | Mapping[int, int] = "latest",
    partition: int | None = None,
    timeout: Duration | None = None,
    skip_deleted: bool = False,
    key: str | bytes | EllipsisType = ...,
    key_partition: bool = False,
) -> AsyncGenerator[list[Message], None]:
    """Yields each record once as it arrives, and those of a partition in order.

    `start` can be the first offset by partition; other partitions then start at their first record.
    `timeout` after its start, it raises `timed_out`. If retention has deleted its next record, it
    raises `offset_out_of_range`, or with `skip_deleted` goes on. `key` selects the records of one
    key, and `key_partition` looks for them only in the partition to which it hashes.
    """
    # A key of None is an error, because it would select everyone's records.
    selected = None if key is ... and not key_partition else KeyFilter(key, key_partition)
    return within(timeout, _records(cluster, topic, start, partition, skip_deleted, selected))


async def _records(
    cluster: Cluster,
    topic: str,
    start: Start | Mapping[int, int],
    partition: int | None,
    skips_deleted: bool,
    selected: KeyFilter | None,
) -> AsyncGenerator[list[Message], None]:
    known: str | None = None
    first = dict(start) if isinstance(start, Mapping) else {}
    # With many partitions only some events have an id. These are the offsets since the last one.
    beyond: dict[int, int] = {}

    def last_id() -> str | None:
        if not beyond:
            return known
        position, *origin = _ORIGIN.split(known or FROM_FIRST, maxsplit=1)
        pairs = [] if position == FROM_FIRST else position.split(",")
        before = {int(pair.split(":")[0]): int(pair.split(":")[1]) for pair in pairs}
        return ":".join([_offsets_text((first if known is None else before) | beyond), *origin])

    if start == "latest":
        query = query_of(encoding="b64")
    elif isinstance(start, datetime):
        query = query_of(encoding="b64", since_ms=time_ms(start))
    elif start != "earliest" and not isinstance(start, Mapping):
        raise TypeError('start must be "latest", "earliest", a datetime or offsets by partition')
    elif partition is not None:
        query = query_of(encoding="b64", offset=first.get(partition, -1))
    else:
        query = query_of(encoding="b64", offset=-1, offsets=_offsets_text(first) or None)
    query += "&strict=0" if skips_deleted else ""
    query += selected.query if selected else ""
    path = f"/broker/tail/{segment_of(topic)}{'' if partition is None else f'/{partition}'}{query}"
    async with aclosing(follow(cluster, path, last_id)) as arrivals:
        async for events in arrivals:
            texts: list[str] = []
            with_id = 0
            for event in events:
                if "data" in event and event.get("event", "message") == "message":
                    texts.append(event["data"])
                if "id" in event:
                    known, with_id = event["id"], len(texts)
                    beyond.clear()
            # A call of the parser costs more than the record that it parses.
            messages = [Message(topic, wire) for wire in json.loads(f"[{','.join(texts)}]")]
            beyond.update((one.partition, one.offset + 1) for one in messages[with_id:])
            yield selected.keep(messages) if selected else messages


def _offsets_text(offsets: Mapping[int, int]) -> str:
    return ",".join(f"{partition}:{offset}" for partition, offset in offsets.items())
