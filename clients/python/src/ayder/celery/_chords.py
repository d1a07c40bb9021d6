"""The keys of a chord that runs. Each member counts once, however often it ends."""

from __future__ import annotations

from time import monotonic
from typing import NamedTuple

from celery.exceptions import ChordError

from .. import _keys
from .._cluster import is_keys_full, new_key, query_of
from .._errors import AyderError, unless
from .._transaction import Transaction, store
from ._site import Site, Step, T, plain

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
    shape: bytes | None
    parts: list[Part]


class Tally:
    def __init__(self, site: Site, group: str, seconds: float | None) -> None:
        self._site, self._ttl = site, seconds or KEPT_SECONDS
        self._namespace, self._name = f"{site.prefix}.chords", plain(str(group))
        self._folder = f"{self._namespace}/{self._name}/"
        self._patient_until = monotonic() + site.cluster.timeout

    def note(self, **values: object) -> None:
        txn = Transaction()
        for name, value in values.items():
            txn.put(self._folder + name, value, ttl=self._ttl)
        self._site.run(lambda: store(self._site.cluster, txn))

    def grow(self) -> None:
        txn, once = self._adding(added=1), new_key()
        self._site.run(lambda: store(self._site.cluster, txn, once))

    async def guard(self, write: Step[T]) -> T:
        """Gives the chord up if a member's write waits for room that only its end would free."""
        try:
            return await write()
        except AyderError as error:
            if not (is_keys_full(error) and await self._is_deadlocked()):
                raise
            await self.clear()
            await _keys.put(self._site.cluster, self._folder + "failed", "", ttl=self._ttl)
            raise ChordError(f"The chord's results do not fit into Ayder's keys: {error}") from None

    async def _is_deadlocked(self) -> bool:
        """Whether the chord itself holds room, and no result is left that could expire."""
        get, results = self._site.cluster.get, f"/kv/{self._site.prefix}.results"
        if monotonic() < self._patient_until or (await get(results, limit=1))["keys"]:
            return False
        page = await get(f"/kv/{self._namespace}", prefix=f"{self._name}/part-", limit=1)
        return bool(page["keys"])

    async def count(self, member: str, part: Part) -> Ended | None:
        """Returns all parts to the last member, and to any that runs again before `clear`."""
        cluster, key = self._site.cluster, f"{self._folder}part-{plain(str(member))}"
        # Adding 0 reads a counter in the same step.
        txn = self._adding(ended=1, size=0, added=0)
        txn.expect(key, 0).expect(self._folder + "failed", 0)
        stored = None
        with unless("cas_mismatch"):
            stored = await store(cluster, txn.put(key, b"%d %d %b" % part, ttl=self._ttl))
        stored = stored or await store(cluster, self._adding(ended=0, size=0, added=0))
        ended, size, added = (stored.sums[self._folder + it] for it in ("ended", "size", "added"))
        return await self._read(ended) if size and ended == size + added else None

    async def _read(self, count: int) -> Ended | None:
        pages = _keys.entries(self._site.cluster, self._folder)
        found = {it.key[len(self._folder) :]: it.value async for page in pages for it in page}
        fields = [value.split(b" ", 2) for name, value in found.items() if name.startswith("part-")]
        if len(fields) < count or "run" not in found:
            return None  # Another member has ended the chord meanwhile.
        parts = [Part(int(position), flag == b"1", outcome) for position, flag, outcome in fields]
        return Ended(found["run"].decode(), found.get("shape"), sorted(parts))

    async def clear(self) -> None:
        path = f"/kv/{self._namespace}{query_of(prefix=f'{self._name}/')}"
        while (await self._site.cluster.request("DELETE", path, repeatable=True))["truncated"]:
            pass

    def _adding(self, **steps: int) -> Transaction:
        txn = Transaction()
        for name, step in steps.items():
            txn.add(self._folder + name, step, ttl=self._ttl)
        return txn
