"""Temporary queues: commands, replies, events and broadcasts.

They are positions in four shared topics, so a worker leaves nothing on the node when it ends.
"""

from __future__ import annotations

import asyncio
import atexit
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from .._cluster import Call, haste, new_key, query_of
from .._errors import AyderError
from .._log import log
from .._records import Wire
from .._runtime import Runtime
from ._messages import message_of
from ._pieces import Joiner, produce
from ._routes import Binding
from ._site import GROUP, Site, surviving

POLL_SECONDS = 5
UNREAD_MAX = 1000
UNSENT_MAX = 10_000
YEAR_3000_MS = 32_503_680_000_000


def bus_of(exchange: str) -> str:
    """By the name alone, since a sender need not declare the exchange."""
    if exchange.endswith(".pidbox"):
        return "replies" if exchange.startswith("reply.") else "control"
    return "events" if "celeryev" in exchange else "broadcast" if exchange else "replies"


class Mailbox:
    """One temporary queue. Until it is bound, it gets what is sent to its name."""

    def __init__(self, site: Site, name: str) -> None:
        self._site, self.own = site, Binding("", "direct", name)
        self.bindings: set[Binding] = set()
        self._offsets: dict[str, int] = {}
        self._joiner = Joiner()
        self.unread: deque[Wire] = deque()
        self.ring: Callable[[], None] = lambda: None

    async def bind(self, binding: Binding) -> None:
        if (bus := bus_of(binding.exchange)) not in self._offsets:
            self._offsets[bus] = await self._end_of(bus)
        self.bindings = self.bindings - {self.own} | {binding}

    async def listen(self, ring: Callable[[], None]) -> None:
        async def follow(bus: str) -> None:
            while True:
                async with surviving(f"Reading {self._site.prefix}.{bus}"):
                    if len(self.unread) >= UNREAD_MAX:
                        await asyncio.sleep(0.05)
                    elif await self._read(bus, POLL_SECONDS) and self.unread:
                        ring()

        self.ring = ring
        await asyncio.gather(*map(follow, {bus_of(it.exchange) for it in self.bindings}))

    async def take(self) -> Wire | None:
        for bus in {bus_of(it.exchange) for it in self.bindings}:
            while not self.unread and await self._read(bus, 0):
                pass
        return self.unread.popleft() if self.unread else None

    async def _read(self, bus: str, wait: int) -> bool:
        offset = self._offsets[bus]
        page = await self._consume(bus, wait, offset=offset, limit=UNREAD_MAX)
        if self._offsets[bus] != offset:
            return True  # `take` and `listen` have read the same page.
        self._offsets[bus] = page["next_offset"]
        for record in page["messages"]:
            with suppress(ValueError, KeyError):
                whole = self._joiner.add(record)
                if whole and (message := message_of(whole)) and self._wants(message):
                    message["properties"]["mailbox"] = self.own.pattern
                    self.unread.append(message)
        if not page["messages"] and await self._end_of(bus) < offset:
            self._offsets[bus] = 0  # The topic was deleted.
        return self._offsets[bus] != offset

    def _wants(self, message: Wire) -> bool:
        sent = message["properties"]["delivery_info"]
        exchange, key = sent["exchange"], sent["routing_key"]
        return any(it.exchange == exchange and it.matches(key) for it in self.bindings)

    async def _end_of(self, bus: str) -> int:
        return int((await self._consume(bus, 0, since_ms=YEAR_3000_MS))["next_offset"])

    async def _consume(self, bus: str, wait: int, **query: int) -> Wire:
        # A follower that lags would replay old commands, such as `shutdown`.
        path = f"/broker/consume/{self._site.prefix}.{bus}/{GROUP}/0"
        path += query_of(consistency="linearizable", wait_ms=wait * 1000, strict=0, **query)
        return dict(await self._site.cluster.send(Call("GET", path, wait=wait)))


class Events:
    """Sends events in the background. A heartbeat must not stall or restart its worker."""

    def __init__(self, site: Site, owner: Runtime) -> None:
        self._site, self._owner = site, owner
        self._unsent: deque[Wire] = deque(maxlen=UNSENT_MAX)
        self._sending: asyncio.Task[None] | None = None
        atexit.register(self._flush)

    def add(self, record: Wire) -> None:
        if len(self._unsent) == UNSENT_MAX:
            self._site.cluster.warn(
                "Celery's events come faster than they are stored: some are lost"
            )
        self._unsent.append(record)
        self._owner.post(self._start)

    def _start(self) -> asyncio.Task[None]:
        if self._sending is None or self._sending.done():
            self._sending = self._owner.spawn(self._send())
        return self._sending

    async def _send(self) -> None:
        haste.set(None)  # It has inherited that of one event's sender.
        while self._unsent:
            records = [self._unsent.popleft() for _ in range(min(100, len(self._unsent)))]
            try:
                await produce(self._site, records, new_key())
            except AyderError as error:
                log.warning("%d of Celery's events are lost: %s", len(records), error)

    def _flush(self) -> None:
        async def sent() -> None:
            await asyncio.wait([self._start()], timeout=2)

        if self._owner.is_current:
            self._site.run(sent)


events_of = cache(Events)
