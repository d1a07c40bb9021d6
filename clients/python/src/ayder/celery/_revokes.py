"""Keeps the revokes of delayed tasks. Workers forget them after hours, and see no task early."""

from __future__ import annotations

import time

from .. import _keys
from .._errors import AyderError, unless
from .._log import log
from .._records import Wire
from .._transaction import Transaction, store
from ._messages import TIMERS, timers_of
from ._site import Site, plain

# The longest delay, and time for a backlog.
KEPT_SECONDS = 7 * 86_400
# As long as a worker remembers it, a revoke also covers later sends, such as retries.
COVERED_SECONDS = 3 * 3600
BATCH = 100


async def remember(site: Site, ids: list[str]) -> None:
    async def due_times(prefix: str) -> list[float]:
        page = await site.cluster.get("/broker/schedules", prefix=prefix)
        return [it["at_ms"] / 1000 for it in page["schedules"] if it.get("at_ms")]

    try:
        has_timers = bool(await due_times(TIMERS))
        for at in range(0, len(ids), BATCH):
            txn, now = Transaction(), time.time()
            for task in ids[at : at + BATCH]:
                due = max([now, *await due_times(timers_of(task))]) if has_timers else now
                txn.put(_key_of(site, task), int(now), ttl=due - now + KEPT_SECONDS)
            await store(site.cluster, txn)
    except AyderError as error:
        log.warning("Only the running workers know of this revoke: %s", error)


async def recall(site: Site, jobs: list[Wire]) -> None:
    """Sets `is_revoked` in the delayed jobs."""
    delayed = [it for it in jobs if "key" in it and _sent(it)]
    if not delayed:
        return
    with unless("forbidden"):
        found = await _keys.get_many(site.cluster, [_key_of(site, it["key"]) for it in delayed])
        for job, entry in zip(delayed, found, strict=True):
            job["is_revoked"] = entry and _sent(job) <= int(entry.value) + COVERED_SECONDS


def _sent(job: Wire) -> int:
    text = str(job.get("headers", {}).get("sent"))[:20]
    return int(text) if text.isdecimal() else 0


def _key_of(site: Site, task: str) -> str:
    return f"{site.prefix}.revoked/task-{plain(str(task))}"
