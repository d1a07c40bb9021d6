"""Fetches the tasks of a channel's lasting queues, as far as its prefetch count allows."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from celery import signals
from celery.concurrency import get_implementation

from .._records import Wire
from .._runtime import ends_within, runtime
from ._broker import Broker
from ._leases import JOBS_MAX, Leases
from ._site import surviving
from ._turns import Turns

TOPICS_PER_LEASE = 100
# A lease empties its first queue before the next, so a large one would make a long turn.
TASKS_PER_TURN = 16
# Short, since a request is never cut off: the tasks in its reply would wait for a whole lease.
POLL_SECONDS = 1
FULL_SECONDS = 0.05

_is_solo = False


def _note_pool(sender: Any, **_: object) -> None:
    global _is_solo
    kinds = getattr(get_implementation(sender.pool_cls), "__mro__", ())
    _is_solo = any(kind.__module__ == "celery.concurrency.solo" for kind in kinds)


signals.worker_init.connect(_note_pool)


class Intake:
    """Celery's thread empties `arrived`, and posts all other calls to the private loop."""

    def __init__(self, broker: Broker, qos: Any, order: str, ring: Callable[[], None]) -> None:
        self._broker, self._qos, self._order, self._ring = broker, qos, order, ring
        self.owner, self.leases = runtime(), Leases(broker.site)
        self.arrived: deque[tuple[str, Wire]] = deque()
        self.is_delivering = False
        self._turns = Turns([], order)
        self._fetches: set[asyncio.Task[None]] = set()
        self._changed = self.owner.loop.create_future()

    @property
    def takes_one(self) -> bool:
        """Whether the worker must not prefetch."""
        # A solo pool runs a task inside its delivery, so a second one would wait beside idle
        # workers. `worker_disable_prefetch` replaces this method, which then answers for one task.
        return _is_solo or "can_consume" in vars(self._qos)

    @property
    def room(self) -> int:
        if self.takes_one:
            return int(not self.arrived and not self.is_delivering and self._qos.can_consume())
        count: int = self._qos.prefetch_count
        return count - len(self.leases.held) if count else JOBS_MAX - len(self.arrived)

    def consume(self, queues: list[str]) -> None:
        """Replaces the queues. Requests for the earlier ones run out beside the new ones."""
        self._turns = Turns(queues, self._order)
        if queues:
            self._spawn(self._fetch(self._turns))

    def _spawn(self, fetching: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self._fetches.add(task := self.owner.spawn(fetching))
        task.add_done_callback(self._fetches.discard)
        return task

    def end(self, tag: str, verb: str, **more: object) -> None:
        self.leases.end(tag, verb, **more)
        self.wake()

    def wake(self) -> None:
        """Makes a fetch that waits for room look again."""
        if not self._changed.done():
            self._changed.set_result(None)

    async def _fetch(self, turns: Turns) -> None:
        # Celery adds its queues one by one.
        await asyncio.sleep(0.01)
        parts = self._parts(turns)
        polls: dict[int, asyncio.Task[None]] = {}
        while self._turns is turns:
            if (room := self.room) <= 0:
                await self._pause()
                continue
            limit = min(room, TASKS_PER_TURN) if turns.take_turns else room
            if len(parts) == 1:
                await self._lease(self._parts(turns)[0], limit, POLL_SECONDS)
                continue
            # One request cannot name all topics. So it asks in their order, and then waits on all.
            for part in self._parts(turns):
                if await self._lease(part, limit, 0):
                    break
            else:
                for index, part in enumerate(parts):
                    if index not in polls or polls[index].done():
                        polls[index] = self._spawn(self._wait_for_one(turns, part))
                await asyncio.wait(polls.values(), return_when=asyncio.FIRST_COMPLETED)

    async def _wait_for_one(self, turns: Turns, part: dict[str, str]) -> None:
        while self._turns is turns and self.room > 0:
            if await self._lease(part, 1, POLL_SECONDS):
                return

    async def _lease(self, queues: dict[str, str], limit: int, wait: int) -> bool:
        served: list[str] = []
        async with surviving("Leasing tasks"):
            for topic, message in await self.leases.take(list(queues), limit, wait):
                if queues[topic] in self._turns:
                    served.append(queues[topic])
                    self.arrived.append((queues[topic], message))
                else:
                    self.end(message["properties"]["delivery_tag"], "release")
        self._turns.count(served)
        if self.arrived:
            self._ring()
        return bool(served)

    async def _pause(self) -> None:
        if self._changed.done():
            self._changed = self.owner.loop.create_future()
        if not await ends_within(self._changed, FULL_SECONDS):
            # Some pools acknowledge only when Celery's loop takes a turn.
            self._ring()

    def _parts(self, turns: Turns) -> list[dict[str, str]]:
        """The queue of each topic, by urgency, cut to the size of a lease."""
        # Only Redis's priorities count across queues.
        ranked = [
            (0 if self._broker.tops.get(queue) else band, topic, queue)
            for queue in turns.order()
            for band, topic in enumerate(self._broker.site.topics(queue))
        ]
        ranked.sort(key=lambda it: it[0])
        return [
            {topic: queue for _, topic, queue in ranked[at : at + TOPICS_PER_LEASE]}
            for at in range(0, len(ranked), TOPICS_PER_LEASE)
        ]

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
