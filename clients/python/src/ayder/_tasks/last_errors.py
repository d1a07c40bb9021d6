"""Stores why the last attempt of a task has failed, until the task ends.

That is only for people. So it is short, a set has few such keys, and no task waits long for one.
"""

from __future__ import annotations

import asyncio
import math
from time import monotonic

from .._cluster import Call, Cluster, optional_keys, query_of
from .._errors import AyderError
from .._records import Wire, dumps
from .._runtime import runtime
from .definition import Place

CHARS_MAX = 1000
# An outage of another service must not fill the node's keys.
KEYS_MAX = 1000
# For so long, a worker counts only its own changes of that number.
COUNTED_SECONDS = 1
WAIT_SECONDS = 2
BATCH_MAX = 200


class LastErrors:
    """The last errors of one set. It never raises."""

    def __init__(self, cluster: Cluster, space: str) -> None:
        self._cluster, self._namespace = cluster, f"{space}.results"
        self._counted = -math.inf
        # Tasks that end together share a request.
        self._open: tuple[dict[str, Wire], asyncio.Task[None]] | None = None

    async def note(self, place: Place, text: str, ttl_ms: int) -> None:
        if monotonic() - self._counted > COUNTED_SECONDS:
            self._counted, self._stored = monotonic(), runtime().spawn(self._stored_keys())
        key, stored = place.error_key, await asyncio.shield(self._stored)
        if stored is None or (len(stored) >= KEYS_MAX and key not in stored):
            return
        stored.add(key)
        if len(text) > CHARS_MAX:
            # The message comes first, and the innermost frame last.
            text = f"{text[: CHARS_MAX // 2 - 1]}…{text[-CHARS_MAX // 2 :]}"
        await self._change(key, {"op": "put", "value": text, "ttl_ms": ttl_ms})

    async def forget(self, place: Place) -> None:
        await self._change(place.error_key, {"op": "delete"})

    async def _stored_keys(self) -> set[str] | None:
        query = query_of(prefix="e/", limit=KEYS_MAX)
        page = await self._call("GET", f"/kv/{self._namespace}{query}", b"")
        return {f"{self._namespace}/{it['key']}" for it in page["keys"]} if page else None

    async def _change(self, key: str, change: Wire) -> None:
        if self._open is None or len(self._open[0]) == BATCH_MAX:
            changes: dict[str, Wire] = {}
            self._open = changes, runtime().spawn(self._send(changes))
        changes, sent = self._open
        changes[key] = change | {"key": key}
        await asyncio.shield(sent)

    async def _send(self, changes: dict[str, Wire]) -> None:
        self._open = None
        # Apart, because full keys refuse the puts.
        parts = [[it for it in changes.values() if it["op"] == op] for op in ("delete", "put")]
        await asyncio.gather(
            *(self._call("POST", "/broker/txn", dumps({"kv": kv})) for kv in parts if kv)
        )

    async def _call(self, method: str, path: str, body: bytes) -> Wire | None:
        try:
            with optional_keys():
                return dict(
                    await self._cluster.send(Call(method, path, body, True, timeout=WAIT_SECONDS))
                )
        except AyderError as error:
            self._cluster.warn(
                f"The last errors in {self._namespace} are not up to date: {error.code}"
            )
            return None
