"""A stream of chunks in a topic of its own: one writer fills and closes it, and readers follow."""

from __future__ import annotations

import asyncio
import json
from base64 import b64encode
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress

from ._cluster import Call, Cluster, new_key, query_of, segment_of
from ._errors import AyderError
from ._records import Duration, Message, Wire, bytes_of, ms_of
from ._streams import follow, within

# The header of the empty record that ends a stream whose writer has failed.
FAILED_HEADER = "stream-failed"
# A request has at most this much besides its first chunk, and a write waits while more is unsent.
BATCH_BYTES_MAX = 256 * 1024
EMPTY_LINE = b'""'


class Chunk(Message):
    """A record of a stream."""

    def __init__(self, topic: str, wire: Wire, position: str) -> None:
        super().__init__(topic, wire)
        self.id = position
        """The position after it. Unlike an offset, it is refused in another topic or log."""


class Writing:
    """Sends one request at a time. The chunks that arrive meanwhile share the next.

    Each request has an idempotency key, so that a retry stores nothing twice, and an expected
    offset, so that a second writer is refused.
    """

    def __init__(self, cluster: Cluster, path: str) -> None:
        self.timeout = cluster.timeout
        self.encoder = cluster.encoder
        self._cluster, self._path, self._name = cluster, path, new_key()
        self._lines: list[bytes] = []
        self._bytes = self._offset = 0
        self._is_closing = self._is_closed = False
        # Stays after a failure, so that every later call raises it.
        self._sending: asyncio.Task[None] | None = None

    def line_of(self, chunk: object) -> bytes:
        return b64encode(bytes_of(chunk, self.encoder)) or EMPTY_LINE

    async def write(self, line: bytes) -> None:
        if self._is_closing or self._is_closed:
            raise AyderError("topic_closed", "The stream is closed")
        if self._sending and (self._sending.done() or self._bytes + len(line) > BATCH_BYTES_MAX):
            await asyncio.shield(self._sending)
        self._lines.append(line)
        self._bytes += len(line) + 1
        self._sending = self._sending or asyncio.ensure_future(self._send())

    async def end(self, has_failed: bool) -> None:
        """Stores the remaining chunks, and closes the topic."""
        self._is_closing = not has_failed
        if self._sending:
            await asyncio.shield(self._sending)
        if self._is_closed:
            return
        if has_failed:
            await self._fail()
        else:
            path = f"{self._path}/close?expected_offset={self._offset}"
            await self._cluster.request("POST", path, repeatable=True)
        self._is_closed = True

    async def _send(self) -> None:
        try:
            while self._lines:
                lines, closes = self._lines, self._is_closing
                self._lines, self._bytes = [], 0
                await self._store(lines, self._offset, close=1 if closes else None)
                self._offset += len(lines)
                self._is_closed = closes
        except AyderError:
            with suppress(AyderError):
                await self._fail()
            raise
        self._sending = None

    async def _fail(self) -> None:
        """Tells the readers that they have only a part."""
        await self._store([EMPTY_LINE], "failed", close=1, headers=json.dumps({FAILED_HEADER: "1"}))

    async def _store(self, lines: list[bytes], key: object, **more: object) -> None:
        query = query_of(
            **more,
            encoding="b64",
            existing=1,
            partition=0,
            expected_offset=self._offset,
            idempotency_key=f"{self._name}.{key}",
        )
        path = f"{self._path}/produce-ndjson{query}"
        await self._cluster.send(Call("POST", path, b"\n".join(lines), is_repeatable=True))


async def create(cluster: Cluster, topic: str, expire_after: Duration | None) -> Writing:
    path = f"/broker/topics/{segment_of(topic)}"
    shape = query_of(partitions=1, expire_after_ms=ms_of(expire_after))
    # An empty batch needs only the right `write`. Creating a topic outright needs `admin`.
    await cluster.request("POST", f"{path}/produce-batch{shape}", {"records": []}, repeatable=True)
    return Writing(cluster, path)


def read(
    cluster: Cluster, topic: str, *, start: int | str = 0, timeout: Duration | None = None
) -> AsyncGenerator[list[Chunk], None]:
    """Yields each chunk once and in order, until the topic is closed.

    `start` is the offset of the first chunk, or the `id` of the last one that the reader has.
    Raises `topic_not_found` if the topic is missing or is deleted, and `stream_failed` after the
    last chunk of a writer that has failed.
    """
    return within(timeout, _chunks(cluster, topic, start))


async def _chunks(
    cluster: Cluster, topic: str, start: int | str
) -> AsyncGenerator[list[Chunk], None]:
    known = start if isinstance(start, str) else None
    offsets = f"0:{start if known is None else 0}"
    query = query_of(encoding="b64", existing=1, strict=1, offset=-1, offsets=offsets)
    path = f"/broker/tail/{segment_of(topic)}{query}"
    async with aclosing(follow(cluster, path, lambda: known)) as arrivals:
        async for events in arrivals:
            chunks: list[Chunk] = []
            failure = None
            for event in events:
                known = event.get("id", known)
                name, data = event.get("event", "message"), event.get("data", "")
                if name == "end" and "topic_deleted" in data:
                    failure = AyderError("topic_not_found", f"{topic} was deleted, or has expired")
                elif name == "message" and data:
                    chunk = Chunk(topic, json.loads(data), event.get("id", ""))
                    if (failure := _failure_of(chunk)) is None:
                        chunks.append(chunk)
                if failure:
                    break
            yield chunks
            if failure:
                raise failure


def _failure_of(chunk: Chunk) -> AyderError | None:
    if FAILED_HEADER in chunk.headers:
        return AyderError("stream_failed", f"The writer of {chunk.topic} has failed before its end")
    if chunk.partition == 0 and chunk.id:
        return None
    return AyderError("invalid_parameter", f"{chunk.topic} has several partitions: use tail")
