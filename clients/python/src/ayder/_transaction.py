"""Collects changes of records, keys and schedules, and stores all of them or none."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, TypedDict

from ._cluster import Cluster, new_key, segment_of
from ._errors import AyderError, is_transient
from ._records import (
    Duration,
    Encoder,
    Key,
    Produced,
    Record,
    RecordOptions,
    Wire,
    dumps,
    field_of,
    given,
    ms_of,
    time_ms,
)
from ._tracing import Tracing

if TYPE_CHECKING:
    from typing_extensions import Unpack


class ScheduleSettings(TypedDict, total=False):
    """When a schedule fires, by one of `cron`, `every` and `at`, and the record that it writes."""

    cron: str
    time_zone: str
    every: Duration
    at: datetime
    until: datetime | None
    missed: Literal["last", "all"]
    value: object
    key: Key | None
    partition: int | None
    headers: dict[str, str]


def wire_schedule(settings: ScheduleSettings, encoder: Encoder) -> Wire:
    check_names("A schedule", settings, ScheduleSettings)
    if "at" in settings and settings["at"] is None:
        raise TypeError("at must be a datetime, not None")
    record = Record(settings.get("value", ""), settings.get("key"), settings.get("partition"))
    return record.wire({}, encoder) | given(
        **{name: settings.get(name) for name in ("cron", "time_zone", "missed", "headers")},
        every_ms=ms_of(settings.get("every")),
        at_ms=time_ms(settings.get("at")),
        until_ms=time_ms(settings.get("until")),
    )


def _ttl_ms(ttl: Duration | None) -> int | None:
    """The node would read a remaining time of 0 as "never"."""
    if (ms := ms_of(ttl)) == 0:
        raise ValueError(f"ttl must be above 0, not {ttl!r}. Without it, a key never expires")
    return ms


def check_names(what: str, options: object, shape: type) -> None:
    """Refuses a misspelt option, as a function refuses an unknown argument."""
    if not isinstance(options, dict):
        raise TypeError(f"{what} takes a dict, not {options!r}")
    if unknown := options.keys() - shape.__annotations__.keys():
        known = ", ".join(shape.__annotations__)
        raise TypeError(f"{what} takes no {min(unknown)!r}, only: {known}")


@dataclass(frozen=True)
class TransactionResult:
    """What a transaction has stored."""

    produced: list[Produced]
    cas: dict[str, int]
    """The new version of each key that it has changed."""
    sums: dict[str, int]
    """The value of each counter that it has added to."""
    deleted: set[str]
    duplicate: bool
    """Whether an earlier call with the same idempotency key had stored it."""


class Transaction:
    """The parts of one transaction. Keys are written as `namespace/key`."""

    result: TransactionResult
    """Set when the transaction is stored."""

    def __init__(self, tracing: Tracing | None = None, encoder: Encoder = dumps) -> None:
        self._tracing = tracing or Tracing()
        self._encoder = encoder
        self._expect: list[Wire] = []
        self._produce: list[Wire] = []
        self._keys: dict[str, Wire] = {}
        self._schedules: dict[tuple[str, str], Wire | None] = {}
        self._closed: list[str] = []
        self._is_sealed = False

    def _seal(self) -> None:
        """Makes later changes raise, because nothing would store them."""
        self._is_sealed = True

    def _open(self) -> Transaction:
        """Called last before a change, because another thread may seal the transaction."""
        if self._is_sealed:
            raise RuntimeError(
                "The transaction has been sent or given up, so this change would be lost: "
                "finish all that uses txn before its block or its handler ends"
            )
        return self

    def _copy(self) -> Transaction:
        """An open transaction with the same changes, to which the client can add its own."""
        txn = Transaction(self._tracing, self._encoder)
        txn._load([part.copy() for part in self._dump()])
        return txn

    def expect(self, key: str, cas: int) -> Transaction:
        """Stores nothing unless the key has this version; 0: unless it has no value."""
        self._open()._expect.append({"kv": key, "cas": cas})
        return self

    def produce(self, topic: str, value: object, **options: Unpack[RecordOptions]) -> Transaction:
        """Appends a record. The topic must exist, except in a worker's transaction."""
        check_names("txn.produce", options, RecordOptions)
        record = Record(value, **options).wire(self._tracing.headers(), self._encoder)
        self._open()._produce.append({"topic": topic, **record})
        return self

    def put(self, key: str, value: object, *, ttl: Duration | None = None) -> Transaction:
        """Sets a key, in the place of an earlier change of it in this transaction."""
        field = field_of("value", value, self._encoder)
        self._open()._keys[key] = {"op": "put", **field, **given(ttl_ms=_ttl_ms(ttl))}
        return self

    def delete(self, key: str) -> Transaction:
        """Deletes a key, in the place of an earlier change of it in this transaction."""
        self._open()._keys[key] = {"op": "delete"}
        return self

    def add(self, key: str, by: int = 1, *, ttl: Duration | None = None) -> Transaction:
        """Adds a whole number to a counter. Several additions to one key become one."""
        earlier = self._keys.get(key, {"op": "add", "by": 0})
        if earlier["op"] != "add":
            raise TypeError(f"The transaction has a {earlier['op']} of {key} already")
        self._open()._keys[key] = earlier | given(by=earlier["by"] + by, ttl_ms=_ttl_ms(ttl))
        return self

    def schedule(self, topic: str, name: str, **settings: Unpack[ScheduleSettings]) -> Transaction:
        """Sets a schedule or a timer. The topic must exist, except in a worker's transaction."""
        self._open()._schedules[topic, name] = wire_schedule(settings, self._encoder)
        return self

    def unschedule(self, topic: str, name: str) -> Transaction:
        """Cancels a schedule or a timer, if it exists."""
        self._open()._schedules[topic, name] = None
        return self

    def close(self, topic: str) -> Transaction:
        """Closes a topic, after the records that this transaction gives it."""
        self._open()._closed.append(topic)
        return self

    def _dump(self) -> list[Any]:
        """Its changes as JSON, for `_load` in another process."""
        schedules = list(self._schedules.items())
        return [self._expect, self._produce, self._keys, schedules, self._closed]

    def _load(self, dump: list[Any]) -> None:
        self._expect, self._produce, self._keys, schedules, self._closed = dump
        self._schedules = {(topic, name): wire for (topic, name), wire in schedules}

    def _parts(self) -> Wire:
        named = [({"topic": at[0], "name": at[1]}, it) for at, it in self._schedules.items()]
        parts = {
            "expect": self._expect,
            "produce": self._produce,
            "kv": [{"key": key, **change} for key, change in self._keys.items()],
            "schedule": [place | wire for place, wire in named if wire is not None],
            "unschedule": [place for place, wire in named if wire is None],
            "close": self._closed,
        }
        return {name: part for name, part in parts.items() if part}


async def store(
    cluster: Cluster,
    txn: Transaction,
    idempotency_key: str | None = None,
    query: str = "",
    **more: object,
) -> TransactionResult:
    """Stores a transaction with `more` parts, once however often it must be sent."""
    key = new_key() if idempotency_key is None else idempotency_key
    body = {"idempotency_key": key, **txn._parts(), **more}
    reply = await cluster.request("POST", f"/broker/txn{query}", body, repeatable=True)
    # Without a key of the caller, only the client's own repeat can be a duplicate.
    duplicate = reply["duplicate"] and idempotency_key is not None
    txn.result = TransactionResult(
        [Produced(one["partition"], one["offset"], duplicate) for one in reply["produced"]],
        {one["key"]: one["cas"] for one in reply["kv"]},
        {one["key"]: one["value"] for one in reply["kv"] if "value" in one},
        {one["key"] for one in reply["kv"] if one.get("deleted")},
        duplicate,
    )
    return txn.result


async def store_creating(cluster: Cluster, txn: Transaction, **more: object) -> AyderError | None:
    """Like `store`, but creates topics as `produce` does. Returns the refusal of a topic."""
    key, parts = new_key(), txn._parts()
    untried = {one["topic"] for name in ("produce", "schedule") for one in parts.get(name, ())}
    while True:
        try:
            await store(cluster, txn, key, "", **more)
            return None
        except AyderError as error:
            # The node checks rights and names before it looks for a topic.
            if error.status in (400, 403) and re.search(r"(?i)\btopic\b", error.message):
                return error
            topic = error.reply.get("topic")
            if error.code != "topic_not_found" or topic not in untried:
                raise
        untried.remove(topic)
        # A batch without records leaves the decision to the node's rule for producers.
        path = f"/broker/topics/{segment_of(str(topic))}/produce-batch"
        try:
            await cluster.request("POST", path, {"records": []}, repeatable=True)
        except AyderError as error:
            if is_transient(error) or error.status == 401:
                raise
            return error
