"""What all connections of a process know about an application's queues, and how they send."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache

from celery.exceptions import ImproperlyConfigured
from kombu.exceptions import OperationalError
from kombu.utils.functional import LRUCache

from .. import _jobs, _keys
from .._cluster import new_key
from .._errors import unless
from .._green import system_rlock
from .._records import Wire
from .._runtime import runtime
from ._bus import Mailbox, bus_of, events_of
from ._messages import TIMERS, band_of, is_task, parts_of, record_of
from ._pieces import produce
from ._routes import Binding, Routes
from ._site import GROUP, Site

# `rpc://` declares one for each thread, and deletes none.
MAILBOXES_MAX = 10_000
ARGUMENTS = {"x-max-priority", "x-queue-type", "x-queue-mode", "x-ha-policy"}

Send = tuple[Site, Wire]
_withheld: ContextVar[list[Send] | None] = ContextVar("withheld", default=None)


@contextmanager
def withholding() -> Iterator[list[Send]]:
    """Collects the transactions of the tasks that are sent in this block, and stores none."""
    sends: list[Send] = []
    token = _withheld.set(sends)
    try:
        yield sends
    finally:
        _withheld.reset(token)


def refusal(what: str) -> Exception:
    error: Exception = ImproperlyConfigured(f"Ayder does not support {what}")
    return error


def _check_name(queue: str) -> None:
    """Nothing deletes a lasting queue, so none may be named after a worker."""
    if queue.endswith(".dq2"):
        raise refusal("worker_direct: each host name would leave a queue behind")
    if queue.endswith(".pidbox") or queue.startswith("celeryev."):
        raise refusal("control_queue_durable and event_queue_durable")


class Broker:
    def __init__(self, site: Site) -> None:
        self.site, self.routes = site, Routes(site)
        self.tops: dict[str, int | None] = {}
        """The lasting queues that were declared, with their top priority."""
        recent = LRUCache(MAILBOXES_MAX)
        recent.mutex = system_rlock()  # Greenlets share it with the private loop.
        self.mailboxes: dict[str, Mailbox] = recent

    async def declare(self, queue: str, arguments: Wire) -> int:
        _check_name(queue)
        if unknown := arguments.keys() - ARGUMENTS:
            raise refusal(f"the argument {min(unknown)} of the queue {queue}")
        self.tops[queue] = arguments.get("x-max-priority") or self.tops.get(queue)
        # A sender may have no right but `produce`.
        with unless("forbidden"):
            return sum(await asyncio.gather(*map(self.site.set_up, self.site.topics(queue))))
        return 0

    async def declare_temporary(self, queue: str) -> int:
        if queue not in self.mailboxes:
            mailbox = Mailbox(self.site, queue)
            await mailbox.bind(mailbox.own)
            self.mailboxes.setdefault(queue, mailbox)
        return len(self.mailboxes[queue].unread)

    async def bind(self, binding: Binding) -> None:
        if mailbox := self.mailboxes.get(binding.queue):
            bus = bus_of(binding.exchange)
            # Celery declares its events as a fanout, and yet expects patterns to work.
            await mailbox.bind(binding._replace(kind="topic") if bus == "events" else binding)
            if bus == "broadcast":
                await self.routes.bind(Binding(binding.exchange, binding.kind))
            return
        if bus_of(binding.exchange) != "broadcast":
            raise refusal(f"a lasting queue on the exchange {binding.exchange}")
        # Celery sends to the queues of a direct exchange by their names.
        with unless(*["forbidden"] * (binding.kind == "direct")):
            await self.routes.bind(binding._replace(top=self.tops.get(binding.queue)))

    async def count(self, queue: str) -> int | None:
        """None if the queue does not exist."""
        if mailbox := self.mailboxes.get(queue):
            return len(mailbox.unread)
        found = await asyncio.gather(*map(self.site.status, self.site.topics(queue)))
        return sum(it["ready"] for it in found if it) if any(found) else None

    async def purge(self, queue: str) -> int:
        count, cluster = 0, self.site.cluster
        if mailbox := self.mailboxes.get(queue):
            while await mailbox.take():
                count += 1
            return count
        for topic in self.site.topics(queue):
            with unless("not_found", "topic_not_found"):
                path = f"/broker/topics/{topic}/schedules"
                async for page in _keys.pages(cluster, path, prefix=TIMERS, limit=200):
                    waiting = [it["name"] for it in page["schedules"] if it["next_ms"]]
                    if timers := [{"topic": topic, "name": name} for name in waiting]:
                        await self.site.commit({"unschedule": timers}, new_key())
                    count += len(timers)
                count += (await _jobs.empty(cluster, topic, GROUP)).count
        return count

    async def delete(self, queue: str) -> None:
        if self.mailboxes.pop(queue, None):
            return
        self.tops.pop(queue, None)
        await self.routes.unbind(lambda it: it.queue == queue)
        for topic in self.site.topics(queue):
            with unless("topic_not_found"):
                await self.site.cluster.request(
                    "DELETE", f"/broker/topics/{topic}", repeatable=True
                )

    def publish(self, message: Wire, exchange: str, key: str, steps: list[int]) -> None:
        site, bus, once = self.site, bus_of(exchange), new_key()
        if bus == "events":
            events_of(site, runtime()).add(record_of(message, f"{site.prefix}.{bus}"))
            return
        bindings = self._targets(message, exchange, key)
        queues = {it.queue: it.top for it in bindings if it.queue}
        topics = [site.topics(queue)[band_of(message, top, steps)] for queue, top in queues.items()]
        parts = parts_of(message, topics)
        if not all(it.queue for it in bindings):
            parts.setdefault("produce", []).append(record_of(message, f"{site.prefix}.{bus}"))
        if (withheld := _withheld.get()) is not None and is_task(message):
            withheld.append((site, parts))
        elif bindings and not queues and bus != "broadcast":
            site.run(lambda: produce(site, parts["produce"], once))
        elif bindings:
            site.run(lambda: site.commit(parts, once))

    def _targets(self, message: Wire, exchange: str, key: str) -> list[Binding]:
        site = self.site
        if bus_of(exchange) == "broadcast":
            found = site.run(lambda: self.routes.matching(exchange, key))
        elif exchange or key in self.mailboxes:
            found = [Binding(exchange, "direct")]
        elif key in self.tops or is_task(message):
            _check_name(key)
            found = [Binding("", "direct", key, key, self.tops.get(key))]
        else:
            # A reply of `rpc://` must not create a queue for its caller.
            exists = site.run(lambda: site.status(site.topics(key)[0]))
            found = [Binding("", "direct", key, key if exists else "")]
        if is_task(message) and not any(it.queue or it.kind == "fanout" for it in found):
            if found:
                raise refusal("tasks in an auto_delete or exclusive queue, except a Broadcast")
            raise OperationalError(f"No queue is bound to the exchange {exchange!r} for {key!r}")
        return found


broker_of = cache(Broker)
