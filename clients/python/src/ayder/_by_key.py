"""Reads the records of one key."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from ._cluster import Call, Cluster, query_of, segment_of
from ._errors import AyderError
from ._records import Message, Wire


class KeyFilter:
    """The selection of one key in a read."""

    def __init__(self, key: object, key_partition: bool) -> None:
        if not isinstance(key, str | bytes):
            raise TypeError("key must be a string or bytes")
        self._key = key.encode() if isinstance(key, str) else key
        self.query = "&" + query_of(key=self._key, key_partition=1 if key_partition else None)[1:]
        """What the read adds to its query."""

    def keep(self, messages: list[Message]) -> list[Message]:
        """A node of an earlier release ignores the query, and sends the records of all keys."""
        return [one for one in messages if one.key_bytes == self._key]


async def messages_by_key(
    cluster: Cluster, topic: str, key: str | bytes, *, key_partition: bool = False
) -> AsyncGenerator[list[Message], None]:
    """Yields the records that a key has so far, those of a partition in order.

    `key_partition` reads only the partition to which the key hashes. That is faster, but misses
    records that were written with another partition, or before partitions were added.
    """
    selected = KeyFilter(key, key_partition)
    # A read from given offsets does not use its group.
    route = f"/broker/consume/{segment_of(topic)}/by-key"
    offsets, origins = None, set()
    while True:
        query = query_of(
            encoding="b64",
            limit=1000,
            offset=-1,
            offsets=offsets,
            existing=offsets and 1,
            strict=0,
            consistency="linearizable",
        )
        call = Call("GET", route + query + selected.query)
        page: Wire = await cluster.send(call)
        # A node of 0.10.0 names no topic.
        if topic_id := call.reply_headers.get(b"ayder-topic-id"):
            origins.add((call.reply_headers.get(b"ayder-log-id"), topic_id))
        if len(origins) > 1:
            raise AyderError("topic_not_found", f"{topic} was deleted or restored during the read")
        yield selected.keep([Message(topic, wire) for wire in page["messages"]])
        if not page["truncated"]:
            return
        offsets = ",".join(f"{at}:{offset}" for at, offset in page["next_offsets"].items())
