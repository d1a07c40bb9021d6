"""The values, times and records that a client writes and reads, and their form in the API."""

from __future__ import annotations

import codecs
import json
import math
from base64 import b64decode, b64encode
from binascii import a2b_base64
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, TypeAlias, TypedDict
from uuid import UUID

Wire: TypeAlias = dict[str, Any]
Duration: TypeAlias = timedelta | float
"""A number counts seconds."""
Key: TypeAlias = str | bytes | int | UUID
Encoder: TypeAlias = Callable[[object], bytes]
Header: TypeAlias = tuple[str, str | bytes | None]
Headers: TypeAlias = Mapping[str, str | bytes | None] | Iterable[Header]
Start: TypeAlias = Literal["earliest", "latest"] | datetime

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
MILLISECOND = timedelta(milliseconds=1)


def encoder_of(default: Callable[[Any], object] | None) -> Encoder:
    """Makes JSON of a value, or raises TypeError. `default` converts what JSON cannot hold."""

    def convert(value: object) -> object:
        if isinstance(value, UUID):
            return str(value)
        if default is None:
            raise TypeError(f"JSON cannot hold a {type(value).__name__}: see json_default")
        return default(value)

    encode = json.JSONEncoder(
        ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=convert
    ).encode

    def encoder(value: object) -> bytes:
        try:
            return encode(value).encode()
        except (ValueError, RecursionError) as cause:
            raise TypeError(f"JSON cannot hold this value: {cause}") from None

    return encoder


dumps = encoder_of(None)


def bytes_of(value: object, encoder: Encoder = dumps) -> bytes:
    """Bytes and strings are stored as they are, a UUID as its string, anything else as JSON."""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    if not isinstance(value, str):
        return str(value).encode() if isinstance(value, UUID) else encoder(value)
    try:
        return value.encode()
    except UnicodeEncodeError as cause:
        raise TypeError(f"UTF-8 cannot hold this string: {cause}") from None


def field_of(name: str, value: object, encoder: Encoder = dumps) -> Wire:
    """The field that carries a value unchanged: `name` for a text, `name_b64` for bytes."""
    if isinstance(value, bytes | bytearray | memoryview):
        return {f"{name}_b64": b64encode(value).decode()}
    return {name: bytes_of(value, encoder).decode()}


def given(**fields: object) -> Wire:
    """The fields that are not None."""
    return {name: value for name, value in fields.items() if value is not None}


def seconds_of(duration: Duration) -> float:
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(seconds, int | float):
        raise TypeError(f"A duration must be a timedelta or seconds, not {duration!r}")
    if not 0 <= seconds < math.inf:
        raise ValueError(f"A duration must be finite and not negative, unlike {duration!r}")
    return seconds


def ms_of(duration: Duration | None) -> int | None:
    """Rounds up. Only 0 gives 0, which often means "no limit"."""
    if duration is None:
        return None
    seconds = seconds_of(duration)
    return max(math.ceil(round(seconds * 1000, 3)), int(seconds > 0))


def time_ms(time: datetime | None) -> int | None:
    if time is None:
        return None
    # Both now() and utcnow() are naive, and a guess would be wrong by hours for one of them.
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise TypeError(f"A time must be a datetime with a time zone, not {time!r}")
    return (time - EPOCH) // MILLISECOND


def time_of(ms: int) -> datetime:
    """Kafka's producers can give times that a datetime cannot hold. Those become its bounds."""
    try:
        return EPOCH + ms * MILLISECOND
    except OverflowError:
        return (datetime.max if ms > 0 else datetime.min).replace(tzinfo=timezone.utc)


class RecordOptions(TypedDict, total=False):
    """The fields of a `Record` besides its value."""

    key: Key | None
    partition: int | None
    headers: Headers | None
    event_time: datetime | None
    delay: Duration | None
    tombstone: bool


def _name_of(name: str) -> Wire:
    if not isinstance(name, str) or name.isascii():
        return {"name": name}
    return field_of("name", name.encode(errors="surrogateescape"))


@dataclass(frozen=True, slots=True)
class Record:
    """A record to write. Records with the same key go to one partition, and keep their order."""

    value: object
    key: Key | None = None
    partition: int | None = None
    headers: Headers | None = None
    event_time: datetime | None = None
    delay: Duration | None = None
    """Work queues hand the record out only after this time."""
    tombstone: bool = False
    """Stores a null value, whatever value is given."""
    idempotency_key: str | None = None
    """Makes the write count once, also if the program repeats it after a restart."""

    def wire(self, trace: Mapping[str, str], encoder: Encoder) -> Wire:
        """Its fields in the API. `trace` has headers that count unless the record has a trace."""
        fields = {"value_b64": None} if self.tombstone else field_of("value", self.value, encoder)
        if self.key is not None:
            fields |= field_of("key", self.key)
        own = self.headers or ()
        headers = list(own.items() if isinstance(own, Mapping) else own)
        if trace and all(name != "traceparent" for name, _ in headers):
            headers = [one for one in headers if one[0] != "tracestate"] + list(trace.items())
        listed = [
            _name_of(name) | ({"value": None} if value is None else field_of("value", value))
            for name, value in headers
        ]
        return fields | given(
            partition=self.partition,
            header_list=listed or None,
            event_time_ms=time_ms(self.event_time),
            delay_ms=ms_of(self.delay),
            idempotency_key=self.idempotency_key,
        )


@dataclass(frozen=True, slots=True)
class Produced:
    """Where a record is stored."""

    partition: int
    offset: int
    duplicate: bool = False
    """Whether an earlier call with the same `idempotency_key` had stored it."""


def text_of(content: bytes, field: Literal["value", "key_bytes"], is_cut: bool = False) -> str:
    """`field` has the bytes. With `is_cut`, they may end inside a character."""
    try:
        return codecs.utf_8_decode(content, "strict", not is_cut)[0]
    except UnicodeDecodeError:
        raise ValueError(f"These bytes are not UTF-8: use `{field}`") from None


class Content:
    """A stored value, in the form that the caller asks for."""

    def __init__(self, value: bytes, is_cut: bool = False) -> None:
        self.value, self._is_cut = value, is_cut

    def text(self) -> str:
        """The value as a string. Raises ValueError if it is not UTF-8."""
        return text_of(self.value, "value", self._is_cut)

    def json(self) -> Any:
        """The value parsed as JSON. Raises ValueError if it is none."""
        return json.loads(self.value)


class Message(Content):
    """A record of a topic."""

    def __init__(self, topic: str, wire: Wire) -> None:
        # `b64decode` adds two calls in Python to the cost of each record.
        super().__init__(a2b_base64(wire["value_b64"] or ""))
        self.topic = topic
        self.partition: int = wire["partition"]
        self.offset: int = wire["offset"]
        self.is_tombstone = wire["value_b64"] is None
        self.key_bytes = a2b_base64(wire["key_b64"]) if "key_b64" in wire else None
        self.headers: dict[str, str] = wire.get("headers", {})
        """Those that are UTF-8, as strings. The last of a repeated name wins."""
        self._wire = wire

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.topic}/{self.partition}/{self.offset}>"

    @property
    def key(self) -> str | None:
        """Raises ValueError if it is not UTF-8."""
        return None if self.key_bytes is None else text_of(self.key_bytes, "key_bytes")

    @property
    def timestamp(self) -> datetime:
        """When the record was appended."""
        return time_of(self._wire["timestamp_ms"])

    @property
    def event_time(self) -> datetime | None:
        """The time that its producer gave it. For a schedule's record, that is the due time."""
        return time_of(self._wire["event_time_ms"]) if "event_time_ms" in self._wire else None

    @property
    def header_list(self) -> list[tuple[str, bytes | None]]:
        """The headers in their order, with repeated names and the exact bytes of their values.

        Bytes of a name that are not UTF-8 are surrogate escapes, which a write turns back.
        """
        if "header_list" not in self._wire:
            return [(name, text.encode()) for name, text in self.headers.items()]
        return [
            (
                one["name"]
                if "name" in one
                else b64decode(one["name_b64"]).decode(errors="surrogateescape"),
                None if one["value_b64"] is None else b64decode(one["value_b64"]),
            )
            for one in self._wire["header_list"]
        ]

    @property
    def schedule(self) -> str | None:
        """The name of the schedule that has written the record."""
        return self.headers.get("ayder-schedule")

    @property
    def previous_due_time(self) -> datetime | None:
        """The due time of that schedule's firing before this one."""
        ms = self.headers.get("ayder-schedule-previous")
        return None if ms is None else time_of(int(ms))
