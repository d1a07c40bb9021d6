"""Keeps revokes by id in keys. Workers forget them after hours, or when all of them restart."""

from __future__ import annotations

import asyncio
import json
import os
import time
from contextlib import aclosing, suppress

from .. import _keys
from .._errors import AyderError, unless
from .._log import log
from .._records import Wire
from .._runtime import runtime
from .._streams import follow
from .._transaction import Transaction, store
from ._messages import TIMERS, timers_of
from ._site import Site, plain

# The longest delay, and time for a backlog.
KEPT_SECONDS = 7 * 86_400
# As long as a worker remembers it, a revoke also covers later sends, such as retries.
COVERED_SECONDS = float(os.environ.get("CELERY_WORKER_REVOKE_EXPIRES", 3 * 3600))
BATCH = 100
# 1 MiB. With 100,000 revokes, one other task in 80 is looked up.
FILTER_BITS = 1 << 23
# The filter is rebuilt so often, since expired revokes leave their bits.
FILTER_SECONDS = 86_400
REFUSED_SECONDS = 30


async def remember(site: Site, ids: list[str]) -> None:
    async def timers(prefix: str) -> Wire:
        return dict(await site.cluster.get("/broker/schedules", prefix=prefix, limit=200))

    try:
        first = await timers(TIMERS)
        for at in range(0, len(ids), BATCH):
            txn, now = Transaction(), time.time()
            for task in ids[at : at + BATCH]:
                prefix = timers_of(task)
                page = await timers(prefix) if first["next_after"] else first
                own = [it for it in page["schedules"] if it["name"].startswith(prefix)]
                due = max([now, *(it.get("at_ms", 0) / 1000 for it in own)])
                txn.put(_key_of(site, task), int(now), ttl=due - now + KEPT_SECONDS)
            await store(site.cluster, txn)
    except AyderError as error:
        log.warning("Only the running workers know of this revoke: %s", error)


class Revokes:
    """Finds the revoked among leased tasks.

    The keys decide. A watch fills a Bloom filter with them, which spares nearly all lookups.
    Until it has caught up, each lease is looked up, so no worker waits for it.
    """

    def __init__(self, site: Site) -> None:
        self._site = site
        self._filter: bytearray | None = None
        self._watch: asyncio.Task[None] | None = None

    async def mark(self, jobs: list[Wire]) -> None:
        """Sets `revoked` to the task's id."""
        tasks = [(job, task) for job in jobs if (task := _id_of(job)) and self._may_have(task)]
        if not tasks:
            return
        self._watch = self._watch or runtime().spawn(self._keep_filter())
        with unless("forbidden"):
            keys = [_key_of(self._site, task) for _, task in tasks]
            found = await _keys.get_many(self._site.cluster, keys)
            for (job, task), entry in zip(tasks, found, strict=True):
                if entry and _sent(job) <= int(entry.value) + COVERED_SECONDS:
                    job["revoked"] = task

    def close(self) -> None:
        if self._watch:
            self._watch.cancel()

    def _may_have(self, task: str) -> bool:
        index, bit = _bit_of(_key_of(self._site, task))
        return self._filter is None or bool(self._filter[index] & bit)

    def _drop_filter(self) -> None:
        self._filter = None

    async def _keep_filter(self) -> None:
        while True:
            with suppress(AyderError, asyncio.TimeoutError):
                await asyncio.wait_for(self._follow(), FILTER_SECONDS)
            self._drop_filter()
            await asyncio.sleep(REFUSED_SECONDS)

    async def _follow(self) -> None:
        namespace = f"{self._site.prefix}.revoked"
        path, bits = f"/kv/{namespace}?watch=1&from=start", bytearray(FILTER_BITS // 8)
        # Before each connection, `follow` asks where to resume. This starts over.
        async with aclosing(follow(self._site.cluster, path, self._drop_filter)) as arrivals:
            async for events in arrivals:
                for event in events:
                    if event.get("event") == "put":
                        index, bit = _bit_of(f"{namespace}/{json.loads(event['data'])['key']}")
                        bits[index] |= bit
                    elif event.get("event") == "ready":
                        self._filter = bits


def _bit_of(key: str) -> tuple[int, int]:
    index, shift = divmod(hash(key) % FILTER_BITS, 8)
    return index, 1 << shift


def _id_of(job: Wire) -> str | None:
    # The record of a task in message protocol 1 has no key.
    with suppress(ValueError, KeyError, TypeError):
        return str(job.get("key") or json.loads(job["value"])["properties"]["correlation_id"])
    return None


def _sent(job: Wire) -> int:
    """A timer appends its record long after the send."""
    text = str(job.get("headers", {}).get("sent"))[:20]
    return int(text if text.isdecimal() else job["timestamp_ms"] // 1000)


def _key_of(site: Site, task: str) -> str:
    return f"{site.prefix}.revoked/task-{plain(str(task))}"
