"""The topics of one application, and the calls that the transport and the backend share."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import cache
from hashlib import sha256
from typing import Any, TypeVar

from celery import current_task
from kombu.exceptions import EncodeError, OperationalError

from .._client import Client
from .._cluster import Haste, group_path, haste, is_keys_full, optional_keys
from .._errors import AyderError, is_transient, unless
from .._log import log
from .._records import Wire
from .._runtime import runtime
from ._address import Address
from ._room import Room

T = TypeVar("T")
Step = Callable[[], Coroutine[Any, Any, T]]

GROUP = "celery"
BANDS = 3
BUSES = ("control", "replies", "events", "broadcast")
ATTEMPTS = 20
AN_HOUR = {"ttl_ms": 3_600_000}
FOR_EVER = {"ttl_ms": 2**53 - 1, "max_bytes": 2**53 - 1}
NO_BACKOFF = [0]
FEWER_RESULTS = ". To store fewer results, shorten result_expires or set task_ignore_result"


class Site:
    """`run` is for Celery's threads. The coroutines run on the private loop."""

    def __init__(self, address: Address) -> None:
        scheme = "https" if address.scheme == "ayders" else "http"
        self.cluster = Client(
            [f"{scheme}://{host}" for host in address.hosts],
            address.token,
            timeout=address.seconds("timeout"),
            verify=address.options.get("ca", True),
        )._core
        self.prefix, self.lease = address.prefix, address.seconds("lease")
        self.has_backoff: dict[str, bool] = {}
        """By topic: whether an operator had given its queue a backoff when it was declared."""

    def run(self, call: Step[T], is_patient: bool = False) -> T:
        """Raises Kombu's errors. A task outwaits trouble, which would else break its workflow."""
        room, refusals = Room(self.cluster, self.prefix), 0
        while True:
            try:
                with optional_keys():
                    return runtime().block(call(), self.cluster.timeout)
            except AyderError as error:
                if error.status == 413:
                    raise EncodeError(f"Too large for Ayder: {error}. {_cure_of(error)}") from error
                # Room for a timer can be weeks away.
                may_pass = is_transient(error) and error.reply.get("setting") != "RF_SCHEDULE_BYTES"
                if not (may_pass and (is_patient or is_in_task())):
                    raise OperationalError(str(error)) from error
                hint = FEWER_RESULTS if is_keys_full(error) else ""
                log.warning("A request to Ayder has failed, and is tried again: %s%s", error, hint)
                refusals += is_keys_full(error)
                if is_keys_full(error) and refusals > self.cluster.timeout:
                    runtime().block(room.make(error), self.cluster.timeout)
            time.sleep(1)

    def topics(self, queue: str) -> list[str]:
        """The bands of a queue, the most urgent first."""
        return [f"{self.prefix}.q{band + 1}.{plain(queue)}" for band in range(BANDS)]

    async def post(self, path: str, body: Wire) -> Any:
        return await self.cluster.request("POST", path, body, repeatable=True)

    async def commit(self, parts: Wire, key: str) -> None:
        """A transaction, since a produce would re-create a deleted topic without its settings."""
        created: set[str] = set()
        while True:
            try:
                await self.post("/broker/txn", {"idempotency_key": key, **parts})
                return
            except AyderError as error:
                topic = error.reply.get("topic", "")
                if error.code != "topic_not_found" or topic in created:
                    raise
            created.add(topic)
            await self._create(topic)

    async def status(self, topic: str) -> Wire | None:
        with unless("not_found", "topic_not_found"):
            return dict(await self.cluster.get(group_path(topic, GROUP)))
        return None

    async def set_up(self, topic: str) -> int:
        """Returns the ready jobs. It looks first, so that an operator's settings stay."""
        status = await self.status(topic)
        if status is None or status.get("mode") != "queue":
            await self._create(topic)
            return 0
        self.has_backoff[topic] = status["backoff_ms"] != NO_BACKOFF
        return int(status["ready"])

    async def _create(self, topic: str) -> None:
        await self._create_topic(topic, AN_HOUR)
        if topic.startswith(f"{self.prefix}.q"):
            # Whoever first sends to these may lack the right to create them.
            for bus in BUSES:
                await self._create_topic(f"{self.prefix}.{bus}", AN_HOUR)
            await self._create_topic(dead := f"{self.prefix}.dead", FOR_EVER)
            queue: Wire = {"mode": "queue", "from": "earliest", "retain": True, "dead_letter": dead}
            queue |= {"max_attempts": ATTEMPTS, "backoff_ms": NO_BACKOFF}
            await self.cluster.request("PUT", group_path(topic, GROUP), queue, repeatable=True)

    async def _create_topic(self, name: str, retention: Wire) -> None:
        with unless("topic_exists"):
            with unless("topic_not_found"):
                await self.cluster.get(f"/broker/topics/{name}", consistency="linearizable")
                return
            await self.post(
                "/broker/topics", {"name": name, "partitions": 1, "retention": retention}
            )


site_of = cache(Site)


def _cure_of(refusal: AyderError) -> str:
    if refusal.message.startswith("Cannot store"):
        return "No setting raises this limit: keep the value elsewhere, and pass its name"
    if refusal.message.startswith("Request body"):
        return "RF_RECORD_BYTES_MAX and RF_BODY_BYTES_MAX on the nodes raise the limit"
    return "RF_RECORD_BYTES_MAX on the nodes raises the limit"


@contextmanager
def hurrying(limits: Haste | None) -> Iterator[None]:
    """Shortens the requests of this block, unless a task makes them."""
    token = haste.set(limits if limits and not is_in_task() else None)
    try:
        yield
    finally:
        haste.reset(token)


def is_in_task() -> bool:
    request = current_task.request if current_task else None
    return request is not None and not request.called_directly and not request.is_eager


def plain(name: str) -> str:
    """A name that fits into that of a topic. A hash keeps changed names apart."""
    if re.fullmatch(r"[\w.-]{1,150}", name, re.ASCII):
        return name
    readable = re.sub(r"[^\w.-]", "_", name[:130], flags=re.ASCII)
    return f"{readable}-{sha256(name.encode()).hexdigest()[:16]}"


@asynccontextmanager
async def surviving(what: str) -> AsyncIterator[None]:
    """One round of a loop that no error may end."""
    try:
        yield
    except Exception as error:
        log.warning("%s has failed, and is tried again: %s", what, error)
        await asyncio.sleep(1)
