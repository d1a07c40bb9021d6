"""Fetches the tasks of a channel's lasting queues, as far as its prefetch count allows."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Any

from .._records import Wire
from .._runtime import ends_within, runtime
from ._broker import Broker
from ._leases import JOBS_MAX, Leases
from ._site import BANDS, surviving

QUEUES_PER_LEASE = 100 // BANDS
# Short, since a request is never cut off: the tasks in its reply would wait for a whole lease.
POLL_SECONDS = 1
FULL_SECONDS = 0.05


class Intake:
    """Celery's thread empties `arrived`, and posts all other calls to the private loop."""

    def __init__(self, broker: Broker, qos: Any, order: str, ring: Callable[[], None]) -> None:
        self._broker, self._qos, self._order, self._ring = broker, qos, order, ring
        self.owner, self.leases = runtime(), Leases(broker.site)
        self.arrived: deque[tuple[str, Wire]] = deque()
        self.is_delivering = False
        self._queues: list[str] = []
        self._fetches: set[asyncio.Task[None]] = set()
        self._changed = self.owner.loop.create_future()

    @property
    def room(self) -> int:
        # `worker_disable_prefetch` replaces this method, which then answers for one task.
        if "can_consume" in vars(self._qos):
            return int(not self.arrived and not self.is_delivering and self._qos.can_consume())
        count: int = self._qos.prefetch_count
        return count - len(self.leases.held) if count else JOBS_MAX - len(self.arrived)

    def consume(self, queues: list[str]) -> None:
        """Replaces the queues. Requests for the earlier ones run out beside the new ones."""
        self._queues = sorted(queues) if self._order == "sorted" else queues
        for at in range(0, len(queues), QUEUES_PER_LEASE):
            fetch = self.owner.spawn(self._fetch(self._queues, at))
            self._fetches.add(fetch)
            fetch.add_done_callback(self._fetches.discard)

    def end(self, tag: str, verb: str, **more: object) -> None:
        self.leases.end(tag, verb, **more)
        if not self._changed.done():
            self._changed.set_result(None)

    async def _fetch(self, queues: list[str], at: int) -> None:
        own = deque(queues[at : at + QUEUES_PER_LEASE])
        # Celery adds its queues one by one.
        await asyncio.sleep(0.01)
        while self._queues is queues:
            if (room := self.room) <= 0:
                await self._pause()
                continue
            async with surviving("Leasing tasks"):
                names = self._topics(own)
                for topic, message in await self.leases.take(list(names), room, POLL_SECONDS):
                    if names[topic] in self._queues:
                        self.arrived.append((names[topic], message))
                    else:
                        self.end(message["properties"]["delivery_tag"], "release")
            if self.arrived:
                self._ring()
            if self._order == "round_robin":
                own.rotate(-1)

    async def _pause(self) -> None:
        if self._changed.done():
            self._changed = self.owner.loop.create_future()
        if not await ends_within(self._changed, FULL_SECONDS):
            # Some pools acknowledge only when Celery's loop takes a turn.
            self._ring()

    def _topics(self, queues: deque[str]) -> dict[str, str]:
        """The queue of each topic, by urgency. Only Redis's priorities count across queues."""
        ranked = [
            (0 if self._broker.tops.get(queue) else band, topic, queue)
            for queue in queues
            for band, topic in enumerate(self._broker.site.topics(queue))
        ]
        return {topic: queue for _, topic, queue in sorted(ranked, key=lambda it: it[0])}

    async def take(self, queue: str) -> Wire | None:
        while True:
            await self.leases.flush()
            found = await self.leases.take(self._broker.site.topics(queue), 1, 0)
            if found or not self.leases.has_ends:
                return found[0][1] if found else None

    async def close(self) -> None:
        self.consume([])
        if self._fetches:
            await asyncio.wait(self._fetches, timeout=2 * POLL_SECONDS)
        await self.leases.close()
