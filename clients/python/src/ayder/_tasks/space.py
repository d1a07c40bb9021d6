"""The queues and definitions of one `tasks(name)`: sets them up, and sends."""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext
from typing import Any, Protocol

from .. import _topics
from .._cluster import Cluster, query_of
from .._errors import AyderError, unless
from .._producer import Pending, Producer, prepare
from .._queues import describe, set_up
from .._records import Wire
from .._runtime import Runtime, runtime
from .._tracing import Tracing
from .cautions import RETENTION_SECONDS, Retention
from .definition import GROUP, PRIORITIES, Definition, Place, Prepared
from .hooks import Hooks
from .outcomes import Waiting

NO_LIMIT = 2**53 - 1


class Defined(Protocol):
    """A `Task` or an `AsyncTask`."""

    _definition: Definition


Resolve = Callable[[str], Defined | None]


class Space:
    """What `Tasks` and `AsyncTasks` share. Its coroutines run on the private loop."""

    def __init__(self, cluster: Cluster, producer: Producer, tracing: Tracing, name: str) -> None:
        if not isinstance(name, str) or not re.fullmatch(r"[\w.-]{1,240}", name, re.ASCII):
            raise ValueError(f"tasks takes a name of letters, digits, _, . and -, not {name!r}")
        self.cluster, self.tracing, self.name = cluster, tracing, name
        self.definitions: dict[str, Definition] = {}
        self.hooks = Hooks()
        self.topics = [f"{name}.{priority}" for priority in PRIORITIES]
        self.retention = {it: Retention(cluster, f"{name}.{it}") for it in PRIORITIES}
        self._resolving = threading.Lock()
        self._producer = producer
        self._is_set_up = self._is_forbidden = False
        # By runtime: what was under way at a fork is the parent's.
        self._setting_up: dict[Runtime, asyncio.Task[None]] = {}
        self._waiting: dict[Runtime, Waiting] = {}

    def define(self, definition: Definition) -> None:
        if self.definitions.setdefault(definition.name, definition) is not definition:
            raise ValueError(f"The task {definition.name} is defined already: give one a name")

    def resolve(self, name: str, resolve: Resolve) -> Definition | BaseException | None:
        """Asks the application for a definition, which may block."""
        try:
            with self._resolving:
                if name not in self.definitions and (task := resolve(name)) is not None:
                    self.definitions.setdefault(name, task._definition)
                return self.definitions.get(name)
        except BaseException as error:
            return error

    @property
    def waiting(self) -> Waiting:
        if (owner := runtime()) not in self._waiting:
            self._waiting[owner] = Waiting(self.cluster, self.name)
        return self._waiting[owner]

    async def set_up(self, again: bool = False) -> None:
        """Creates the queues that are missing. Concurrent calls share one run."""
        if again or not self._is_set_up:
            owner = runtime()
            if owner not in self._setting_up or self._setting_up[owner].done():
                self._setting_up[owner] = owner.spawn(self._create_all())
            await asyncio.shield(self._setting_up[owner])
            self._is_set_up = True

    async def set_up_to_send(self) -> None:
        """A sender may have no right but `produce`."""
        try:
            if not self._is_forbidden:
                await self.set_up()
        except AyderError as error:
            if error.code != "forbidden":
                raise
            self._is_forbidden = True

    async def _has_queue(self, level: str) -> bool:
        with unless("not_found", "topic_not_found"):
            await describe(self.cluster, f"{self.name}.{level}", GROUP)
            return True
        return False

    async def _create_all(self) -> None:
        with self.cluster.one_deadline():
            for priority in PRIORITIES:
                if not await self._has_queue(priority):
                    for level in ("dead", *PRIORITIES):
                        await self._create(level)
                    return

    async def _outcome_prefixes(self, level: str) -> list[str]:
        """The prefixes of a priority's results and progress that have keys."""
        used = []
        for prefix in (f"r/{level}/", f"p/{level}/"):
            with unless("forbidden"):
                page = await self.cluster.get(f"/kv/{self.name}.results", prefix=prefix, limit=1)
                if page["count"]:
                    used.append(prefix)
        return used

    async def _create(self, level: str) -> None:
        """Creates the queue of a priority, or that of the dead letters, unless it exists."""
        # Read first, so that none of them can be of a queue that another process creates meanwhile.
        outcomes = [] if level == "dead" else await self._outcome_prefixes(level)
        if await self._has_queue(level):
            return
        cluster, topic = self.cluster, f"{self.name}.{level}"
        retention = {"ttl_ms": NO_LIMIT, "max_bytes": NO_LIMIT}
        queue: Wire = {"mode": "queue", "retain": True, "max_attempts": 5, "backoff_ms": [0]}
        queue |= {"dead_letter": None}
        if level != "dead":
            retention = {"ttl_ms": RETENTION_SECONDS * 1000}
            queue |= {"order": "key", "coalesce": True, "coalesce_header": "task"}
            queue |= {"max_attempts": 1000, "backoff_ms": [1000]}
            queue |= {"dead_letter": f"{self.name}.dead"}
        found: Wire = {}
        with unless("topic_not_found"):
            found = await cluster.get(f"/broker/topics/{topic}", consistency="linearizable")
        if not found:
            await _topics.create(cluster, topic, partitions=1)
        own = {name: limit for name, limit in found.get("retention", {}).items() if limit}
        rule = {"topic": topic, **retention, **own}
        await cluster.request("POST", "/broker/retention", rule, repeatable=True)
        # The queue will run every task from offset 0, and an older outcome would pass for its own.
        if all(it["start_offset"] == 0 for it in found.get("partition_details", ())):
            for prefix in outcomes:
                await self.delete_keys(prefix)
        await set_up(cluster, topic, GROUP, queue)

    async def delete_keys(self, prefix: str) -> None:
        path = f"/kv/{self.name}.results{query_of(prefix=prefix)}"
        while (await self.cluster.request("DELETE", path, repeatable=True))["truncated"]:
            pass

    def topic_of(self, send: Prepared[Any]) -> str:
        return f"{self.name}.{send.priority}"

    def encode(self, sends: Sequence[Prepared[Any]], spans: ExitStack) -> dict[str, list[Pending]]:
        """The records by topic. It runs in the caller's thread, where the current span is."""
        records: dict[str, list[object]] = {}
        for send in sends:
            records.setdefault(self.topic_of(send), []).append(send.record())
        encoded = {}
        for topic, some in records.items():
            spans.enter_context(self.tracing.sending(topic, len(some)))
            encoded[topic] = prepare(some, self.tracing, self.cluster.encoder)
        return encoded

    async def send(
        self, sends: Sequence[Prepared[Any]], encoded: dict[str, list[Pending]]
    ) -> list[Place]:
        unanswered = self.waiting.unanswered
        # As in `produce_many`, each further batch has a deadline of its own.
        with self.cluster.one_deadline() if len(sends) == 1 else nullcontext():
            await self.set_up_to_send()
            stored = {
                it: iter(await self._producer.produce(it, some)) for it, some in encoded.items()
            }
            for send in sends:
                if delay := send.due_in:
                    await self.retention[send.priority].check(delay)
        places = []
        for send in sends:
            at = next(stored[self.topic_of(send)])
            place = Place(self.name, send.priority, at.partition, send.name, send.id, at.offset)
            # With an id, or as a duplicate, it can have the outcome of another send.
            if unanswered is not None and send.id is None and not at.duplicate:
                unanswered.add(place)
            places.append(place)
        return places
