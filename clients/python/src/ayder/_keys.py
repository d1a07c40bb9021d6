"""Reads, writes and watches keys. A key is written as `namespace/key`, as in a transaction."""

from __future__ import annotations

import json
from base64 import b64decode
from collections.abc import AsyncGenerator, Iterable, Iterator
from contextlib import aclosing
from dataclasses import dataclass
from itertools import groupby
from typing import Any, Literal
from urllib.parse import quote, unquote

from ._cluster import Cluster, one_call, query_of, segment_of
from ._errors import AyderError
from ._records import Content, Duration, Wire
from ._streams import follow, within
from ._transaction import Transaction, TransactionResult, store

# One read names at most so many keys, in so many characters: a URL has at most 16 KiB.
READ_KEYS_MAX = 100
READ_CHARS_MAX = 12_000


class Entry(Content):
    """A key with its value, and its version `cas`, which each change increases."""

    def __init__(self, namespace: str, wire: Wire) -> None:
        super().__init__(b64decode(wire["value"]))
        self.key = f"{namespace}/{wire['key']}"
        self.cas: int = wire["cas"]

    def __repr__(self) -> str:
        return f"<Entry {self.key} cas={self.cas}>"


@dataclass(frozen=True)
class KeyEvent:
    """An event of a watch. The changes of one transaction have the same `batch_id`."""

    kind: Literal["put", "deleted", "expired", "ready"]
    batch_id: int
    key: str = ""
    entry: Entry | None = None


def _place_of(name: str) -> tuple[str, str, str]:
    """The namespace as the caller wrote it, its path, and the rest."""
    namespace, _, rest = name.partition("/")
    # As in a transaction, `%` and `/` in a namespace are percent-encoded.
    return namespace, f"/kv/{segment_of(unquote(namespace))}", rest


def queries_of(keys: Iterable[str]) -> Iterator[str]:
    """The parts of as many URLs as it takes to name some keys of one namespace."""
    left = [f"&key={quote(key, safe='')}" for key in keys]
    if "&key=" in left:
        raise AyderError("invalid_parameter", "A key must be written as namespace/key")
    while left:
        query = ""
        for _ in range(READ_KEYS_MAX):
            query += left.pop() if left and len(query) < READ_CHARS_MAX else ""
        yield query


@one_call
async def get_many(cluster: Cluster, keys: Iterable[str]) -> list[Entry | None]:
    """Reads keys, in their order. Many keys, or several namespaces, take several requests."""
    if isinstance(keys, str):
        raise TypeError("get_many takes a list of keys")
    keys = list(keys)
    found: dict[str, Entry] = {}
    places = sorted(_place_of(key) for key in set(keys))
    for (namespace, path), same in groupby(places, lambda place: place[:2]):
        for query in queries_of(rest for _, _, rest in same):
            page = await cluster.get(f"{path}?values=1{query}")
            found |= {(entry := Entry(namespace, wire)).key: entry for wire in page["keys"]}
    return [found.get(key) for key in keys]


async def get(cluster: Cluster, key: str) -> Entry | None:
    """Reads a key; None if it has no value. It sees every write that was acknowledged before."""
    return (await get_many(cluster, [key]))[0]


async def put(
    cluster: Cluster,
    key: str,
    value: object,
    *,
    cas: int | None = None,
    ttl: Duration | None = None,
    idempotency_key: str | None = None,
) -> int:
    """Sets a key, and returns its new version. With `cas`, only if it has that; 0: no value."""
    txn = Transaction(None, cluster.encoder).put(key, value, ttl=ttl)
    return max((await _change(cluster, txn, key, cas, idempotency_key)).cas.values())


async def delete(
    cluster: Cluster, key: str, *, cas: int | None = None, idempotency_key: str | None = None
) -> bool:
    """Deletes a key. Returns whether it had a value."""
    txn = Transaction().delete(key)
    return bool((await _change(cluster, txn, key, cas, idempotency_key)).deleted)


async def add(
    cluster: Cluster,
    key: str,
    by: int = 1,
    *,
    ttl: Duration | None = None,
    idempotency_key: str | None = None,
) -> int:
    """Adds a whole number to a counter, which starts at 0. Returns the sum."""
    txn = Transaction().add(key, by, ttl=ttl)
    return max((await store(cluster, txn, idempotency_key)).sums.values())


async def _change(
    cluster: Cluster, txn: Transaction, key: str, cas: int | None, idempotency_key: str | None
) -> TransactionResult:
    return await store(cluster, txn if cas is None else txn.expect(key, cas), idempotency_key)


async def transact(cluster: Cluster, txn: Transaction, idempotency_key: str | None) -> None:
    """Stores a transaction. The node takes none without a change, so a read checks that one."""
    parts = txn._parts()
    if parts.keys() - {"expect"}:
        await store(cluster, txn, idempotency_key)
        return
    conditions = parts.get("expect", [])
    entries = await get_many(cluster, [one["kv"] for one in conditions])
    for at, (one, entry) in enumerate(zip(conditions, entries, strict=True)):
        if (current := entry.cas if entry else 0) != one["cas"]:
            reply = {"expected": one["cas"], "current": current, "failed": {"expect": at}}
            message = f"Key {one['kv']} has cas {current}, not {one['cas']}"
            raise AyderError("cas_mismatch", message, 409, reply)
    txn.result = TransactionResult([], {}, {}, set(), False)


async def pages(cluster: Cluster, path: str, **query: object) -> AsyncGenerator[Wire, None]:
    """Yields the pages of a list that has `next_after`."""
    page = await cluster.get(path, **query)
    yield page
    while page["next_after"] is not None:
        page = await cluster.get(path, **query, after=page["next_after"])
        yield page


async def entries(cluster: Cluster, prefix: str) -> AsyncGenerator[list[Entry], None]:
    """Yields the keys of `namespace`, or those that start with `namespace/beginning`, sorted."""
    namespace, path, rest = _place_of(prefix)
    async for page in pages(cluster, path, values=1, limit=1000, prefix=rest or None):
        yield [Entry(namespace, wire) for wire in page["keys"]]


async def namespaces(cluster: Cluster) -> AsyncGenerator[list[str], None]:
    """Yields the namespaces that the client may read, as they are written in a key."""
    async for page in pages(cluster, "/kv", limit=1000):
        yield [one["name"].replace("%", "%25").replace("/", "%2F") for one in page["namespaces"]]


def watch(
    cluster: Cluster,
    prefix: str,
    *,
    start: Literal["existing"] | int | None = None,
    timeout: Duration | None = None,
) -> AsyncGenerator[list[KeyEvent], None]:
    """Yields each new change of the keys that `list` would yield, once and in order.

    `start` is the first `batch_id`, or `existing` for a `put` of each key, then `ready`, and then
    every change since that listing began. `timeout` after its start, it raises `timed_out`.
    """
    return within(timeout, _changes(cluster, prefix, start))


async def _changes(
    cluster: Cluster, prefix: str, start: Literal["existing"] | int | None
) -> AsyncGenerator[list[KeyEvent], None]:
    namespace, path, rest = _place_of(prefix)
    known: str | None = None
    if start == "existing":
        batch_id = None
        # Unlike a node's stream, a listing resumes in its middle.
        listing = pages(cluster, path, values=1, position=1, limit=1000, prefix=rest or None)
        async for page in listing:
            if batch_id is None:
                batch_id, known = page["batch_id"], page.get("last_event_id")
            listed = [Entry(namespace, wire) for wire in page["keys"]]
            yield [KeyEvent("put", batch_id, entry.key, entry) for entry in listed]
        yield [KeyEvent("ready", batch_id or 0)]
        start = (batch_id or 0) + 1
    # Only the last change of a batch has an id. A new connection sends the whole batch again.
    held: list[KeyEvent] = []
    path += query_of(watch=1, prefix=rest or None, **{"from": start})
    async with aclosing(follow(cluster, path, lambda: known)) as arrivals:
        async for events in arrivals:
            whole: list[KeyEvent] = []
            for event in events:
                kind: Any = event.get("event")
                if kind == "open":
                    held = []
                elif kind in ("put", "deleted", "expired"):
                    wire = json.loads(event["data"])
                    entry = Entry(namespace, wire) if kind == "put" else None
                    key = f"{namespace}/{wire['key']}"
                    held.append(KeyEvent(kind, wire["batch_id"], key, entry))
                if "id" in event:
                    known, whole, held = event["id"], whole + held, []
            yield whole
