"""The keys of a chord that runs. Each member counts once, however often it ends."""

from __future__ import annotations

from typing import NamedTuple

from kombu.exceptions import EncodeError

from .. import _keys
from .._cluster import new_key
from .._errors import unless
from .._transaction import Transaction, store
from ._pieces import pieces_of
from ._room import PART, delete_all
from ._site import Site, plain

# Only a chord that never ends keeps its keys so long.
KEPT_SECONDS = 30 * 86_400


class Part(NamedTuple):
    """The outcome of a member, encoded like its result."""

    position: int
    is_result: bool
    """Whether the member stores it as its result only after it has counted."""
    outcome: bytes


class Ended(NamedTuple):
    run: str
    """Differs if the same chord is sent again."""
    shape: bytes
    parts: list[Part]
    is_whole: bool


class Tally:
    def __init__(self, site: Site, group: str, seconds: float | None) -> None:
        self._site, self._ttl = site, seconds or KEPT_SECONDS
        self._namespace, self._name = f"{site.prefix}.chords", plain(str(group))
        self._folder = f"{self._namespace}/{self._name}/"

    def note(self, **values: object) -> None:
        txn = Transaction()
        for name, value in values.items():
            txn.put(self._folder + name, value, ttl=self._ttl)
        self._site.run(lambda: store(self._site.cluster, txn))

    def note_shape(self, shape: bytes) -> None:
        try:
            self.note(shape=shape)
        except EncodeError as refusal:
            for index, piece in enumerate(pieces_of(shape, refusal)):
                self.note(**{f"shape-{index:06}" if index else "shape": piece})

    def grow(self) -> None:
        txn, once = self._adding(added=1), new_key()
        self._site.run(lambda: store(self._site.cluster, txn, once))

    async def count(self, member: str, part: Part) -> Ended | None:
        """Returns all parts to the last member, and to any that runs again before `clear`."""
        cluster, key = self._site.cluster, f"{self._folder}{PART}{plain(str(member))}"
        # Adding 0 reads a counter in the same step.
        txn = self._adding(ended=1, size=0, added=0)
        txn.expect(key, 0)
        stored = None
        with unless("cas_mismatch"):
            stored = await store(cluster, txn.put(key, b"%d %d %b" % part, ttl=self._ttl))
        stored = stored or await store(cluster, self._adding(ended=0, size=0, added=0))
        ended, size, added = (stored.sums[self._folder + it] for it in ("ended", "size", "added"))
        return await self._read(ended) if size and ended == size + added else None

    async def _read(self, count: int) -> Ended | None:
        pages = _keys.entries(self._site.cluster, self._folder)
        found = {it.key[len(self._folder) :]: it.value async for page in pages for it in page}
        fields = [value.split(b" ", 2) for name, value in found.items() if name.startswith(PART)]
        if "run" not in found:
            return None  # Another member has ended the chord meanwhile.
        parts = [Part(int(position), flag == b"1", outcome) for position, flag, outcome in fields]
        shape = b"".join(found[name] for name in sorted(found) if name.startswith("shape"))
        return Ended(found["run"].decode(), shape, sorted(parts), len(parts) >= count)

    async def clear(self) -> None:
        # `run` goes first and is listed after the parts, so no reader takes them for lost.
        await _keys.delete(self._site.cluster, self._folder + "run")
        await delete_all(self._site.cluster, self._namespace, f"{self._name}/")

    def _adding(self, **steps: int) -> Transaction:
        txn = Transaction()
        for name, step in steps.items():
            txn.add(self._folder + name, step, ttl=self._ttl)
        return txn
