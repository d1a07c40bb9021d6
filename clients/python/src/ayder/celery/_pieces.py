"""Carries Celery's own data in pieces where it exceeds the size of a record or a key."""

from __future__ import annotations

from hashlib import sha256
from typing import AnyStr

from .. import _keys
from .._cluster import new_key
from .._errors import AyderError
from .._records import Wire
from ._room import delete_all
from ._site import Site, plain

PIECE_BYTES = 512 << 10
# As much as a string in Redis.
WHOLE_BYTES_MAX = 512 << 20
# A sender may die between two pieces.
UNFINISHED_MS = 60_000
# Pieces are stored first, and must expire last.
SPARE_SECONDS = 600


def pieces_of(whole: AnyStr, refusal: BaseException) -> list[AnyStr]:
    """Cuts what the node has refused. Half of its limit leaves room for escapes."""
    if len(whole) > WHOLE_BYTES_MAX:
        raise refusal
    cause = refusal if isinstance(refusal, AyderError) else refusal.__cause__
    limit = cause.reply.get("max_bytes") if isinstance(cause, AyderError) else None
    size = min(PIECE_BYTES, limit // 2) if limit else PIECE_BYTES
    return [whole[at : at + size] for at in range(0, len(whole), size)]


async def produce(site: Site, records: list[Wire], key: str) -> None:
    """Appends messages of temporary queues, whatever their size."""
    try:
        await site.commit({"produce": records}, key)
    except AyderError as refusal:
        if refusal.status != 413:
            raise
        for record in records:
            pieces, name = pieces_of(record["value"], refusal), new_key()
            for index, value in enumerate(pieces):
                mark = {"piece": f"{name}/{index}/{len(pieces)}"} if len(pieces) > 1 else {}
                piece = {"topic": record["topic"], "value": value, "headers": mark}
                await site.commit({"produce": [piece]}, new_key())


class Joiner:
    """Puts the records of `produce` together again."""

    def __init__(self) -> None:
        self._unfinished: dict[str, list[Wire]] = {}

    def add(self, record: Wire) -> Wire | None:
        """Returns a whole record, or None while pieces are missing."""
        for name, pieces in list(self._unfinished.items()):
            if record["timestamp_ms"] - pieces[-1]["timestamp_ms"] > UNFINISHED_MS:
                del self._unfinished[name]
        if (mark := record.get("headers", {}).get("piece")) is None:
            return record
        name, index, count = mark.split("/")
        pieces = [*self._unfinished.pop(name, ()), record]
        if len(pieces) == int(count):
            return record | {"value": "".join(piece["value"] for piece in pieces)}
        # Otherwise this reader has begun in the middle of the message.
        if len(pieces) == int(index) + 1:
            self._unfinished[name] = pieces
        return None


class Overflow:
    """The keys with what does not fit into a result. They expire or are deleted with it."""

    def __init__(self, site: Site, namespace: str) -> None:
        self._site, self._namespace = site, namespace

    async def store(self, key: str, whole: bytes, refusal: BaseException, ttl: float) -> list[str]:
        """Returns the pieces' keys. A second run of a task cannot change those of the first."""
        names: list[str] = []
        for piece in pieces_of(whole, refusal):
            names.append(f"{self._folder(key)}{sha256(piece).hexdigest()[:16]}")
            life = ttl + SPARE_SECONDS if ttl else None
            await _keys.put(self._site.cluster, f"{self._namespace}/{names[-1]}", piece, ttl=life)
        return names

    async def read(self, names: list[str]) -> bytes | None:
        found = [await _keys.get(self._site.cluster, f"{self._namespace}/{it}") for it in names]
        return None if None in found else b"".join(entry.value for entry in found if entry)

    async def delete(self, key: str) -> None:
        await delete_all(self._site.cluster, self._namespace, self._folder(key))

    def _folder(self, key: str) -> str:
        return f"overflow/{plain(key)}/"
