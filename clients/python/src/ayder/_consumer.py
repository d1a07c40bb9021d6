"""Reads pages of a group's partitions, and commits each with what its handler did.

A handler fails for a whole page. The records of each of its partitions are then tried on their own,
in halves, until one record fails alone. That holds back only its partition.
"""

from __future__ import annotations

import asyncio
import math
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from time import monotonic
from typing import TypedDict

from ._cluster import Cluster
from ._errors import AyderError, is_transient
from ._log import log
from ._member import Member, wire_position
from ._records import Duration, Message, Start, Wire, seconds_of
from ._runtime import unless_set, wait_for
from ._service import Attempt, Handler, Service, fatal_of
from ._tracing import Tracing
from ._transaction import Transaction, check_names
from ._waiting import Event

WAIT_SECONDS = 20
SEEK_WAIT_SECONDS = 0.1
# Requests are most of the cost of small pages. This many still fit a transaction with two writes
# for each message. A time limit is meant for a certain amount of work, so it keeps pages small.
LIMIT = 400
TIMED_LIMIT = 100
# A page that was halved doubles again after so many commits.
REGROW_COMMITS = 64
# A refused commit is normal once, as when a topic is created anew, but not so often in a row.
SETBACKS_MAX = 3
ALL_PARTITIONS = range(256)


class Page(list[Message]):
    """The messages that a handler gets at once."""

    aborted: threading.Event
    """Set when another member may get them, or the time is over. `txn` is not stored then."""
    stopping: threading.Event
    """Set when the consumer is asked to stop. It still waits for the handler."""


class ConsumeOptions(TypedDict, total=False):
    """How a consumer reads."""

    limit: int
    session: Duration
    start: Start
    timeout: Duration | None
    max_attempts: int | None
    dead_letter: str | None
    skip_deleted: bool
    stop_timeout: Duration | None


@dataclass
class Part:
    """Some records of a page, and the offsets that commit them."""

    records: list[Wire]
    offsets: dict[str, int]

    def without(self, partitions: set[int]) -> Part:
        return Part(
            [one for one in self.records if one["partition"] not in partitions],
            {at: offset for at, offset in self.offsets.items() if int(at) not in partitions},
        )


@dataclass
class Suspicion:
    """A record of a partition up to `offset` has failed."""

    offset: int
    attempts: int
    """How often the record at `offset` has failed alone."""
    until: float


def _backoff(failures: int) -> float:
    return min(5, 0.1 * 2.0 ** min(6, max(0, failures - 1)))


class Consuming(Service):
    """A running consumer."""

    def __init__(
        self,
        cluster: Cluster,
        tracing: Tracing,
        topic: str,
        group: str,
        handler: Handler,
        options: ConsumeOptions,
    ) -> None:
        check_names("consume", options, ConsumeOptions)
        super().__init__(f"The consumer of {topic}/{group}", cluster, options.get("stop_timeout"))
        self._tracing, self._handler = tracing, handler
        self._topic, self._group = topic, group
        self._member = Member(cluster, topic, group, seconds_of(options.get("session", 10)))
        self._start = wire_position(options.get("start", "earliest"))
        limit = LIMIT if options.get("timeout") is None else TIMED_LIMIT
        self._limit = self._limit_max = options.get("limit", limit)
        timeout = options.get("timeout")
        self._timeout = None if timeout is None else seconds_of(timeout)
        self._skips_deleted = options.get("skip_deleted", False)
        self._dead_letter = options.get("dead_letter")
        attempts = options.get("max_attempts")
        self._attempts_max = (
            (5 if self._dead_letter else math.inf) if attempts is None else attempts
        )
        if self._attempts_max < 1 or self._dead_letter == topic:
            raise ValueError("max_attempts must be at least 1, and dead_letter another topic")
        self._suspects: dict[int, Suspicion] = {}
        self._paused: set[int] = set()
        self._seeks: dict[asyncio.Future[None], tuple[int, object]] = {}
        # Ends the poll under way, which does not know of a later resume, seek or stop.
        self._changed = asyncio.Event()
        self._attempt: Attempt | None = None
        self._is_abandoned = False
        self._commits = 0
        # Failures in a row that are no record's fault, and how many of them no outage explains.
        self._failures = self._setbacks = 0

    async def pause(self, partitions: Iterable[int] = ALL_PARTITIONS) -> None:
        """Hands out no further page of these partitions, or of any. The consumer keeps them."""
        self._paused.update(map(_checked, partitions))

    async def resume(self, partitions: Iterable[int] = ALL_PARTITIONS) -> None:
        """Ends the pause of these partitions, or of all."""
        self._paused.difference_update(partitions)
        self._changed.set()

    async def seek(self, partition: int, to: Start | int, /) -> None:
        """Moves the group in a partition, after the page in hand: so not from a handler.

        Raises `partition_reassigned` unless the consumer holds it within the client's timeout.
        """
        moved: asyncio.Future[None] = self._runtime.loop.create_future()
        self._seeks[moved] = (_checked(partition), wire_position(to))
        self._changed.set()
        try:
            await unless_set(self._stopping, asyncio.wait([moved], timeout=self._cluster.timeout))
        finally:
            is_begun = self._seeks.pop(moved, None) is None
        if not is_begun:
            raise AyderError("partition_reassigned", f"The consumer lacks partition {partition}")
        await moved

    def _wake(self) -> None:
        self._changed.set()

    def _abandon(self) -> None:
        self._is_abandoned = True
        if self._attempt is not None:
            self._attempt.cut(AyderError("stopped", "The time of stop() is over"))

    async def _run(self) -> None:
        try:
            while not self._stopping.is_set():
                failures = self._failures
                self._changed.clear()
                if (page := await unless_set(self._changed, self._fetch())) is not None:
                    await self._take(page)
                    if page.get("closed") and not page["messages"]:
                        break
                if self._failures > failures:
                    await wait_for(self._stopping, _backoff(self._failures))
        except Exception as error:
            self._fail(error)
        await self._member.leave()

    def _held_back(self) -> dict[int, float]:
        now = monotonic()
        return {at: one.until - now for at, one in self._suspects.items() if one.until > now}

    def _unwanted(self) -> set[int]:
        return {*self._paused, *self._held_back(), *(at for at, _ in self._seeks.values())}

    async def _fetch(self) -> Wire | None:
        try:
            if self._start != "earliest":
                await self._member.begin(self._start)
                self._start = "earliest"
            wait = min(
                [SEEK_WAIT_SECONDS if self._seeks else WAIT_SECONDS, *self._held_back().values()]
            )
            return await self._member.fetch(
                self._limit, self._unwanted(), wait, self._skips_deleted
            )
        except AyderError as error:
            if not is_transient(error):
                raise
            self._note(error)
            return None

    async def _take(self, page: Wire) -> None:
        """Does a seek that is due, or else processes the page."""
        for moved, (partition, to) in self._seeks.items():
            if partition in page["partitions"]:
                del self._seeks[moved]
                self._suspects.pop(partition, None)
                try:
                    await self._member.seek(partition, to)
                    moved.set_result(None)
                except AyderError as error:
                    moved.set_exception(error)
                finally:
                    moved.cancel()
                return
        if not page["messages"] and self._setbacks == 0:
            self._failures = 0
        lost = Event()
        keeping = asyncio.create_task(self._member.keep(lost))
        try:
            for whole in self._split(Part(page["messages"], page["commit"])):
                # A page without messages can have offsets, of records that no reader gets.
                part = whole.without(self._unwanted())
                if part.offsets and (not await self._process(part, lost) or lost.is_set()):
                    return
                if self._stopping.is_set():
                    return
        finally:
            keeping.cancel()

    def _split(self, page: Part) -> list[Part]:
        """One part for all sound partitions, and one for each other with half of its suspects."""
        parts = {}
        for at, suspicion in self._suspects.items():
            own = (one for one in page.records if one["partition"] == at)
            suspects = [one for one in own if one["offset"] <= suspicion.offset]
            if half := suspects[: math.ceil(len(suspects) / 2)]:
                parts[at] = Part(half, {str(at): half[-1]["offset"]})
        return [page.without(set(parts)), *parts.values()]

    async def _process(self, part: Part, lost: threading.Event) -> bool:
        """Hands a part to the handler and commits it. False: the page must be read again."""
        txn = Transaction(self._tracing, self._cluster.encoder)
        failure = await self._handle(part, txn, lost) if part.records else None
        txn._seal()
        if (fatal := fatal_of(failure)) is not None:
            self._fail(fatal)
        if self._is_abandoned or fatal is not None:
            return False
        is_late = isinstance(failure, AyderError) and failure.code == "handler_timeout"
        if lost.is_set() and not is_late:
            return self._set_back(AyderError("partition_reassigned", "The session may have ended"))
        if failure is not None:
            return await self._blame(part, failure)
        try:
            await self._member.commit(txn, part.offsets)
        except TypeError as error:
            return await self._blame(part, error)
        except AyderError as error:
            if not (_is_about_content(error) and txn._parts()):
                return self._set_back(error)
            if not _is_about_size(error) or len(part.records) < 2:
                return await self._blame(part, error)
            self._limit, self._commits = len(part.records) // 2, 0
            return False
        self._passed(part)
        return True

    async def _handle(
        self, part: Part, txn: Transaction, lost: threading.Event
    ) -> BaseException | None:
        page = Page(Message(self._topic, wire) for wire in part.records)
        page.aborted, page.stopping = lost, self._told
        attempt = self._attempt = Attempt(lost)
        span = self._tracing.processing(self._group, page, is_job=False)
        self._handler.start(attempt, span, page, txn)
        await asyncio.wait([attempt.failure], timeout=self._timeout)
        attempt.cut(AyderError("handler_timeout", "The handler has not ended in its time"))
        return attempt.failure.result()

    def _passed(self, part: Part) -> None:
        for at, offset in part.offsets.items():
            if int(at) in self._suspects and offset >= self._suspects[int(at)].offset:
                del self._suspects[int(at)]
        self._failures = self._setbacks = 0
        self._commits += 1
        if self._commits % REGROW_COMMITS == 0:
            self._limit = min(2 * self._limit, self._limit_max)

    async def _blame(self, part: Part, error: BaseException) -> bool:
        """Holds back the partitions of a part, and gives up a record that has failed too often."""
        attempts = 0
        for record in part.records:
            at, offset = record["partition"], record["offset"]
            before = self._suspects.get(at)
            if len(part.records) == 1:
                attempts = 1 + (before.attempts if before and before.offset == offset else 0)
            self._suspects[at] = Suspicion(offset, attempts, monotonic() + _backoff(attempts))
        if attempts == 0:
            log.error("%s tries a failed page again in parts", self._name, exc_info=error)
            return True
        if isinstance(error, AyderError) and _is_about_size(error):
            self._limit = self._limit_max  # One record was too large, not the page.
        message = Message(self._topic, part.records[0])
        log.error("%r has failed in attempt %d", message, attempts, exc_info=error)
        if attempts < self._attempts_max:
            return True
        try:
            if self._dead_letter is None:
                await self._member.commit(Transaction(), part.offsets)
            else:
                await self._member.bury(message, part.offsets, self._dead_letter, attempts, error)
        except AyderError as refusal:
            log.error("%r cannot be given up, and stays: %s", message, refusal)
            return False
        log.error("%r is %s", message, "skipped" if self._dead_letter is None else "dead")
        self._passed(part)
        return True

    def _set_back(self, error: AyderError) -> bool:
        """Notes a failure that is no record's fault. Raises a refusal that does not pass."""
        is_lost = error.code == "partition_reassigned"
        is_unexplained = is_lost or not is_transient(error)
        self._setbacks += is_unexplained
        is_lasting = is_unexplained and self._setbacks >= SETBACKS_MAX
        if is_lasting and not is_lost:
            raise error
        if is_lasting or not is_lost:
            self._note(error)
        return False

    def _note(self, error: AyderError) -> None:
        self._failures += 1
        log.warning("%s keeps trying: %s", self._name, error)


def _checked(partition: int) -> int:
    if partition not in ALL_PARTITIONS:
        raise ValueError(f"A partition must be a whole number below {len(ALL_PARTITIONS)}")
    return partition


def _is_about_content(error: AyderError) -> bool:
    """Whether the node has refused what the handler added, not the commit or the token."""
    is_other = is_transient(error) or error.is_outcome_unknown or error.status == 401
    is_of_commit = error.code == "partition_reassigned" or "commit" in error.reply.get("failed", ())
    return not (is_other or is_of_commit)


def _is_about_size(error: AyderError) -> bool:
    return error.status == 413 and "failed" not in error.reply
