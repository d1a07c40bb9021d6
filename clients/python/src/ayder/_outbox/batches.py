"""Cuts the rows of one topic into batches in which no row can overtake a refused one of its key.

The node stores the rest of a batch when it refuses a record, and what it refuses within one key
depends only on sizes. So a row may travel behind another if each size of that one is known to pass,
or is no larger than its own: then both are refused.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from typing import Any

from .._errors import AyderError, reason_of
from .._producer import BATCH_BYTES_MAX, Pending
from .._records import Record, dumps


def checked_headers(headers: object) -> dict[str, str]:
    """Raises unless a row can have these headers."""
    if isinstance(headers, Mapping) and all(
        isinstance(text, str) for pair in headers.items() for text in pair
    ):
        return dict(headers)
    raise TypeError("The headers of an outbox row must be a mapping of strings")


class Row:
    """A row as a relay takes it. Its record has no trace but the row's own."""

    def __init__(self, columns: tuple[Any, ...]) -> None:
        self.id, self.version, uuid, self.topic, self.key, text, value = columns
        self.sizes: tuple[float, ...] = (0, 0, math.inf, 0)
        """Each size that the node limits: of the request, the value, the headers and the record."""
        try:
            headers = checked_headers(json.loads(text))
            record = Record(value, self.key, headers=headers, idempotency_key=uuid)
            self.record = Pending(dumps(record.wire({}, dumps)), True)
            self.sizes = (len(self.record.json), *_sizes(self.key or "", headers, value))
        except (TypeError, ValueError, RecursionError) as cause:
            reply = {"error": "invalid_parameter"}
            refusal = AyderError("invalid_parameter", reason_of(cause), 0, reply)
            self.record = Pending(b"", True, outcome=refusal)


def _sizes(key: str, headers: dict[str, str], value: str) -> tuple[int, int, int]:
    size = len(value.encode())
    lengths = [len(text.encode(errors="surrogatepass")) for one in headers.items() for text in one]
    # The node stores each name and text after a varint of its length, and counts JSON in UTF-16.
    stored = sum(length + math.ceil((length.bit_length() or 1) / 7) for length in lengths)
    as_json = _json_of(headers).encode("utf-16", "surrogatepass")
    return size, len(as_json), size + len(key.encode()) + stored


_json_of = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


class Batches:
    """The rows of one topic that a round has yet to send."""

    def __init__(self, rows: list[Row]) -> None:
        self._left, self._room = rows, 0.0
        self._refused_keys: set[str] = set()
        self._passed: tuple[float, ...] = (0, 0, 0, 0)

    def take(self) -> list[Row]:
        """Removes the rows of one request. The oldest goes alone, so a failing topic is cheap."""
        batch: list[Row] = []
        last: dict[str, tuple[float, ...] | None] = {}
        rows, self._left = [row for row in self._left if not self.is_held(row)], []
        room, self._room = self._room, BATCH_BYTES_MAX
        for row in rows:
            before = last.get(row.key, ())
            goes = (
                before is not None
                and (not batch or row.sizes[0] <= room)
                and all(
                    size <= max(row.sizes[at], self._passed[at]) for at, size in enumerate(before)
                )
            )
            (batch if goes else self._left).append(row)
            if goes:
                room -= row.sizes[0]
            if row.key is not None:
                last[row.key] = row.sizes if goes else None
        return batch

    def passed(self, row: Row) -> None:
        """Notes that the node has checked and stored a row. It does not check a duplicate."""
        self._passed = tuple(map(max, self._passed, row.sizes))

    def refuse(self, row: Row) -> None:
        """Holds back the later rows of a refused row's key."""
        if row.key is not None:
            self._refused_keys.add(row.key)

    def is_held(self, row: Row) -> bool:
        """Whether an earlier row of its key is refused."""
        return row.key in self._refused_keys
