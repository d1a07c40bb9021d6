"""Ends a deadlock: workers wait for room in the keys, which only the end of a chord would free."""

from __future__ import annotations

import math
from collections import Counter
from contextlib import suppress

from .. import _keys
from .._cluster import Cluster, query_of
from .._errors import AyderError
from .._log import log

PART = "part-"
# Below this share of the limit, something else has filled the keys.
SHARE_MIN = 1 / 4
KEY_BYTES = 150


class Room:
    """One wait for room. A chord that has lost its parts fails when its last member ends."""

    def __init__(self, cluster: Cluster, prefix: str) -> None:
        self._cluster, self._prefix = cluster, prefix
        self._chosen: str | None = None

    async def make(self, refusal: AyderError) -> None:
        """Chooses in one call and drops in the next, so that many workers drop one chord."""
        chosen, self._chosen = self._chosen, None
        with suppress(AyderError):
            if chosen:
                log.error("The keys stay full, so the chord %s loses its results", chosen)
                await delete_all(self._cluster, f"{self._prefix}.chords", f"{chosen}/{PART}")
            elif not await self._do_results_expire():
                self._chosen = await self._largest(refusal)

    async def _do_results_expire(self) -> bool:
        page = await self._cluster.get(f"/kv/{self._prefix}.results")
        return any(entry.get("ttl_ms") for entry in page["keys"])

    async def _largest(self, refusal: AyderError) -> str | None:
        sizes: Counter[str] = Counter()
        is_by_count = refusal.reply.get("setting") == "RF_SHARED_ENTRIES"
        path = f"/kv/{self._prefix}.chords"
        async for page in _keys.pages(self._cluster, path, limit=1000, values=1, value_bytes=1):
            for entry in page["keys"]:
                chord, is_part, _ = entry["key"].partition(f"/{PART}")
                if is_part:
                    sizes[chord] += 1 if is_by_count else entry["size"] + KEY_BYTES
        if sizes.total() < SHARE_MIN * refusal.reply.get("max", math.inf):
            return None
        return max(sizes, key=sizes.__getitem__, default=None)


async def delete_all(cluster: Cluster, namespace: str, prefix: str) -> None:
    path = f"/kv/{namespace}{query_of(prefix=prefix)}"
    while (await cluster.request("DELETE", path, repeatable=True))["truncated"]:
        pass
