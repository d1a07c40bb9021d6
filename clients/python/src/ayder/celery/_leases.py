"""Keeps the leases of one channel, from their arrival until the node has confirmed their end."""

from __future__ import annotations

import asyncio
import random
from collections import defaultdict
from dataclasses import dataclass
from time import monotonic

from .._cluster import Call
from .._errors import AyderError, unless
from .._late import LateLeases
from .._log import log
from .._records import Wire, dumps
from .._runtime import runtime, wait_for
from ._messages import message_of
from ._revokes import Revokes
from ._site import GROUP, Site, surviving

JOBS_MAX = 1000
EXTENSIONS_PER_LEASE = 6
GATHER_SECONDS = 0.01
# A crash of the worker costs all its tasks an attempt. Beyond this many, it holds one such task
# at a time, so the guilty one dies alone.
SHARED_ATTEMPTS = 3
# Requeues use attempts too. So that holds only for a while after the sign of such a crash.
WARY_SECONDS = 600
# The pauses between twenty attempts add up to 64 minutes.
BACKOFF_MS_MIN = 100
BACKOFF_MS_MAX = 600_000


@dataclass
class Held:
    topic: str
    lease: str
    attempt: int
    is_lost: bool = False


class Leases:
    """All of it runs on the private loop."""

    def __init__(self, site: Site) -> None:
        self._site, self._ms = site, round(site.lease * 1000)
        self.held: dict[str, Held] = {}
        """By delivery tag."""
        self._ends: list[tuple[str, str, object]] = []
        self._ended, self._settling = asyncio.Event(), asyncio.Lock()
        self._late = LateLeases(self._release)
        self._revokes = Revokes(site)
        self._wary_until = 0.0
        self._keeping: asyncio.Task[None] | None = None

    @property
    def has_ends(self) -> bool:
        return bool(self._ends)

    async def take(self, topics: list[str], limit: int, wait: int) -> list[tuple[str, Wire]]:
        """Leases messages, and returns them with their topics."""
        body = {"group": GROUP, "queues": [{"topic": topic} for topic in topics]}
        terms = {"limit": min(limit, JOBS_MAX), "wait_ms": wait * 1000, "lease_ms": self._ms}
        call = Call("POST", "/broker/lease", dumps(body | terms), True, wait=wait)
        call.on_given_up = lambda request: self._late.keep(request, self._site.lease)
        try:
            jobs = (await self._site.cluster.send(call))["messages"]
        except AyderError as error:
            if error.code not in ("not_found", "topic_not_found"):
                raise
            for topic in topics:
                await self._site.set_up(topic)
            return []
        await self._revokes.mark(jobs)
        if any(job.get("expired") and job["attempt"] > SHARED_ATTEMPTS for job in jobs):
            self._wary_until = monotonic() + WARY_SECONDS
        jobs.sort(key=lambda job: not self._is_suspect(job["attempt"]))
        taken = [(job["topic"], message) for job in jobs if (message := self._admit(job))]
        if jobs and self._is_suspect(jobs[0]["attempt"]):
            # The others must be given back before this one can kill the process.
            async with surviving("Settling tasks"):
                await self.flush()
        return taken

    def _is_suspect(self, attempt: int) -> bool:
        return attempt > SHARED_ATTEMPTS and monotonic() < self._wary_until

    def backoff_of(self, tag: str) -> Wire:
        """The field that delays a requeue, unless the queue has its own. Any thread may ask."""
        held = self.held.get(tag)
        if held is None or held.attempt == 1 or self._site.has_backoff.get(held.topic):
            return {}
        return {"delay_ms": min(BACKOFF_MS_MIN << (held.attempt - 2), BACKOFF_MS_MAX)}

    def _admit(self, job: Wire) -> Wire | None:
        self._keeping = self._keeping or runtime().spawn(self._keep())
        tag = "{topic}/{partition}/{offset}/{timestamp_ms}".format_map(job)
        is_known = tag in self.held
        must_wait = self._is_suspect(job["attempt"]) and any(
            self._is_suspect(it.attempt) for it in self.held.values()
        )
        self.held[tag] = Held(job["topic"], job["lease"], job["attempt"])
        if is_known:
            return None  # Its lease ran out in an outage, but Celery still has it.
        try:
            message = message_of(job)
        except ValueError as error:
            log.warning("%s becomes a dead letter: %s", tag, error)
            self.end(tag, "reject", reason=str(error))
            return None
        if message is None:
            self.end(tag, "ack")
        elif must_wait:
            self.end(tag, "release", delay_ms=random.randint(200, 1000))
        else:
            message["properties"]["delivery_tag"] = tag
            return message
        return None

    def end(self, tag: str, verb: str, **more: object) -> None:
        if held := self.held.pop(tag, None):
            item = {"lease": held.lease, **more} if more else held.lease
            self._ends.append((held.topic, verb, item))
            self._ended.set()

    async def _release(self, jobs: list[Wire]) -> None:
        await self._settle([(job["topic"], "release", job["lease"]) for job in jobs])

    async def _keep(self) -> None:
        period = self._site.lease / EXTENSIONS_PER_LEASE
        due = monotonic() + period
        while self.held or self._ends:
            async with surviving("Settling tasks"):
                if self._ends or await wait_for(self._ended, due - monotonic()):
                    await asyncio.sleep(GATHER_SECONDS)
                self._ended.clear()
                if (now := monotonic()) >= due:
                    await self._extend()
                    due = now + period
                await self.flush()
        self._keeping = None

    async def _extend(self) -> None:
        live = [it for it in self.held.values() if not it.is_lost]
        lost = await self._settle(
            [(it.topic, "extend", {"lease": it.lease, "lease_ms": self._ms}) for it in live]
        )
        for held in live:
            held.is_lost = (held.topic, held.lease) in lost

    async def flush(self) -> None:
        async with self._settling:
            count = len(self._ends)
            await self._settle(self._ends[:count])
            del self._ends[:count]

    async def _settle(self, items: list[tuple[str, str, object]]) -> set[tuple[str, str]]:
        """Returns the leases that had expired, with their topics."""
        requests: dict[tuple[str, int], Wire] = defaultdict(lambda: defaultdict(list))
        for at, (topic, verb, item) in enumerate(items):
            requests[topic, at // JOBS_MAX][verb].append(item)
        lost = set()
        for (topic, _), verbs in requests.items():
            with unless("not_found", "topic_not_found"):
                body = {"topic": topic, "group": GROUP, **verbs}
                results = (await self._site.post("/broker/settle", body))["results"]
                lost |= {(topic, it["lease"]) for it in results if it["outcome"] == "expired"}
        if lost:
            log.warning("%d leases have expired, so their tasks may run twice", len(lost))
        return lost

    async def close(self) -> None:
        for tag in list(self.held):
            self.end(tag, "release")
        self._late.close()
        self._revokes.close()
        try:
            await self.flush()
        except AyderError as error:
            log.warning("Tasks return only when their leases end: %s", error)
