"""Runs a handler for each job of one or more work queues.

Whatever the concurrency, at most one request leases jobs and carries acknowledgements, while one
other settles and extends. A third polls the higher queues while jobs of a lower one wait.
"""

from __future__ import annotations

import asyncio
import inspect
import math
import random
from collections import deque
from collections.abc import Callable, Coroutine, Iterable
from time import monotonic
from typing import Any

from . import _django
from ._cluster import Call, Cluster
from ._errors import AyderError, failure_of, is_transient
from ._job import RELEASE, Hold, Job, QueueTopics, Verdict, WorkOptions, weights_of
from ._late import LateLeases
from ._log import log
from ._queues import describe, has_ready, open_queue, wire_settings
from ._records import Wire, dumps, given, ms_of, seconds_of
from ._runtime import unless_set, wait_for
from ._service import Attempt, Handler, Unusable, Workforce, fatal_of, in_handler
from ._tracing import Tracing
from ._transaction import Transaction, check_names, store_creating

# A poll is short, because a worker that stops waits for it: a job may be on its way.
WAIT_SECONDS = 1
PAUSE_SECONDS = 0.5
# The most jobs of one request; of those, the most that are no acknowledgements, and their reasons.
BATCH_MAX = 1000
OTHERS_MAX = 100
REASONS_CHARS_MAX = 100_000
# The worker leases ahead what its handlers begin in the first, and gives back after the second.
AHEAD_SECONDS = 0.02
WAITING_SECONDS_MAX = 0.1
# A job that is given back has spent the rate too, so leasing ahead risks only this part of it.
RATE_SHARE = 1 / 128
# A suspect that must wait for another is released for this long, or for down to half of it.
SURPLUS_SECONDS = 1
# For so long after a job with an expired lease, any repeat may be one that a crash has caused.
WARY_SECONDS = 600

Ending = tuple[Verdict | None, bool]
"""How an attempt ends, None if well, and whether its transaction has told the node so."""


class Working(Workforce):
    """A running worker."""

    def __init__(
        self,
        cluster: Cluster,
        tracing: Tracing,
        topics: QueueTopics,
        group: str,
        handler: Handler,
        options: WorkOptions,
    ) -> None:
        check_names("work", options, WorkOptions)
        self._weights = weights_of(topics)
        self._topics, self._group = list(self._weights), group
        name = f"The worker of {','.join(self._topics)}/{group}"
        super().__init__(name, cluster, options.get("stop_timeout"))
        self._tracing, self._handler = tracing, handler
        self._ranks = {it: 0 if self._weights[it] else at for at, it in enumerate(self._topics)}
        self._on_error, self._on_settled = options.get("on_error"), options.get("on_settled")
        for callback in filter(None, (self._on_error, self._on_settled)):
            if not callable(callback) or inspect.iscoroutinefunction(callback):
                raise TypeError("on_error and on_settled must be plain functions")
        self._concurrency = options.get("concurrency", 1)
        self._prefetch = options.get("prefetch", BATCH_MAX)
        self._prefetch_each = BATCH_MAX if "prefetch" in options else 64
        if int(self._concurrency) != self._concurrency or self._concurrency < 1:
            raise ValueError("concurrency must be a whole number, at least 1")
        if int(self._prefetch) != self._prefetch or self._prefetch < 0:
            raise ValueError("prefetch must be a whole number, at least 0")
        queue, timeout = options.get("queue"), options.get("timeout")
        self._may_create = queue is not False
        self._settings = None if queue is None or queue is False else wire_settings(queue)
        self._lease = seconds_of(options.get("lease", 0))
        self._timeout = math.inf if timeout is None else seconds_of(timeout)
        self._until_empty = options.get("until_empty", False)
        self._attempts_max = 0
        self._attempts_of: dict[str, int] = {}
        # A job moves from `waiting` to `running` to `acks` or `others`, and then into a request.
        self._waiting: deque[Hold] = deque()
        self._running: set[Hold] = set()
        self._acks: list[Hold] = []
        self._others: list[Hold] = []
        # Handlers whose time is over, and which have not ended yet.
        self._overdue = 0
        # Suspects may have ended a process, and cannot afford another's crash. So one runs at a
        # time, and only once the node has confirmed that the worker holds no other.
        self._suspect: Hold | None = None
        self._unconfirmed: set[Hold] = set()
        self._surplus_due = self._wary_until = 0.0
        self._has_retried = False
        self._late = LateLeases(self._release_late)
        self._leasing: asyncio.Task[None] | None = None
        self._peeking: asyncio.Task[None] | None = None
        self._settling: asyncio.Task[None] | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._due = asyncio.Event()
        # Whether the last request found no job, and nothing was settled since it was sent.
        self._is_empty = False
        # Whether it found none although some are ready, for a rate or the limit of leases.
        self._is_held_back = False
        self._settlements = 0
        self._stepped = 0.0
        self._rate_left = math.inf
        self._rate_wasted = 0
        # The average time of a handler, and the jobs since leasing ahead last failed to pay.
        self._handler_seconds = 0.0
        self._streak = 0

    @property
    def concurrency(self) -> int:
        return self._concurrency

    def resize(self, concurrency: int) -> None:
        if not self.ended.done():
            self._concurrency = concurrency
            self._runtime.loop.call_soon_threadsafe(self._wake)

    async def _run(self) -> None:
        while self._attempts_max == 0 and not self._stopping.is_set():
            try:
                terms = await unless_set(self._stopping, self._open())
            except AyderError as error:
                await self._failed(error)
                continue
            if terms is not None:
                self._lease = self._lease or max(one["lease_ms"] for one in terms) / 1000
                limits = [one["max_attempts"] for one in terms]
                self._attempts_of = dict(zip(self._topics, limits, strict=True))
                self._attempts_max = min(limits)
        self._spawn(self._tick())
        try:
            while self._step():
                await self._due.wait()
                self._due.clear()
        finally:
            self._late.close()
            for task in self._tasks:
                task.cancel()

    async def _open(self) -> list[Wire]:
        terms = []
        for topic in self._topics:
            place = (self._cluster, topic, self._group)
            opening = open_queue(*place, self._settings) if self._may_create else describe(*place)
            terms.append(await opening)
        return terms

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        def ended(task: asyncio.Task[None]) -> None:
            self._tasks.discard(task)
            self._due.set()
            if not task.cancelled() and (error := task.exception()) is not None:
                self._fail(error)

        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(ended)
        return task

    def _wake(self) -> None:
        self._begin()
        self._due.set()

    def _abandon(self) -> None:
        for hold in self._running:
            hold.grace_limit = min(hold.grace_limit, self._stop_deadline)
            hold.cut(RELEASE, AyderError("stopped", "The time of stop() is over"))

    async def _tick(self) -> None:
        stopped = math.inf
        while True:
            await asyncio.sleep(min(WAITING_SECONDS_MAX, self._lease / 8))
            now = monotonic()
            stopped = min(stopped, now) if self._stopping.is_set() else stopped
            # No node answers, and a stop should not wait for the whole deadline of a poll.
            for poll in (self._leasing, self._peeking):
                if poll is not None and now - stopped > 3 * WAIT_SECONDS:
                    poll.cancel()
            self._give_back_stale()
            for hold in self._running:
                hold.is_lapsed = now >= hold.renewed + self._lease
                if now >= hold.deadline:
                    error = AyderError("handler_timeout", "The handler has not ended in its time")
                    hold.cut(("retry", {"reason": error.message}), error)
                elif hold.is_lapsed:
                    hold.job.aborted.set()
            self._due.set()

    def _step(self) -> bool:
        """Sends the requests that are due. False: the worker has ended."""
        is_stopping = self._stopping.is_set()
        if self._waiting and self._waiting[0].rank > 0 and not is_stopping:
            self._peek(self._topics[: self._waiting[0].rank])
        # A request costs as much as dozens of quick jobs, so their acknowledgements share one.
        if self._waiting and monotonic() - self._stepped < 2 * AHEAD_SECONDS and not is_stopping:
            return True
        self._stepped = monotonic()
        if is_stopping:
            self._give_back(self._waiting)
        self._begin_suspect()
        is_ending = is_stopping or (self._is_empty and self._until_empty)
        free = self._free() - len(self._waiting)
        room = min(BATCH_MAX, free + self._ahead())
        # Failed jobs that wait for their request count too, or they could pile up without limit.
        may_lease = not (_is_busy(self._leasing) or is_ending) and len(self._others) < BATCH_MAX
        may_lease &= not self._is_suspect_waiting()
        if may_lease and (room if self._acks else free) > 0:
            acks, self._acks = self._acks[:BATCH_MAX], self._acks[BATCH_MAX:]
            self._leasing = self._spawn(self._take(acks, room))
        if not _is_busy(self._settling):
            self._settle_due()
        return self._is_busy() or not is_ending or bool(self._suspect or self._waiting)

    def _is_busy(self) -> bool:
        requests = (self._leasing, self._peeking, self._settling)
        return any(map(_is_busy, requests)) or bool(self._running or self._acks or self._others)

    def _places(self) -> int:
        return self._concurrency

    def _free(self) -> int:
        return self._places() - len(self._running) - self._overdue - self._is_suspect_waiting()

    def _is_suspect(self, job: Job) -> bool:
        """By the attempt's number, because a release with a delay clears `has_expired`."""
        # Repeats that ordinary failures explain must not all run one at a time.
        if self._has_retried and monotonic() >= self._wary_until:
            return False
        return job.attempt > 1 and job.attempt >= self._attempts_of[job.topic] - 1

    def _is_suspect_waiting(self) -> bool:
        return self._suspect is not None and self._suspect not in self._running

    def _begin_suspect(self) -> None:
        if (hold := self._suspect) is None or hold in self._running:
            return
        if self._stopping.is_set() or hold.is_over or self._free() < 0:
            self._suspect = None
            self._unconfirmed.add(hold)
            self._give_back([hold])
        elif not self._unconfirmed:
            self._start(hold)

    def _admit_suspect(self, hold: Hold, has_place: bool) -> None:
        if self._suspect is None and has_place:
            self._suspect = hold
            return
        self._unconfirmed.add(hold)
        self._give_back([hold])
        # A free place would lease it again at once.
        if self._suspect is not None and self._concurrency > 1:
            hold.verdict = "release", {"delay_ms": ms_of(SURPLUS_SECONDS * random.uniform(0.5, 1))}

    def _ahead(self) -> int:
        """How many jobs to lease beyond the free handlers."""
        begun = self._concurrency * AHEAD_SECONDS / (self._handler_seconds + 1e-6)
        share = max(0, self._rate_left * RATE_SHARE - self._rate_wasted)
        most = min(self._prefetch, self._prefetch_each * self._concurrency)
        return int(min(most, self._streak, begun, share)) if self._attempts_max > 1 else 0

    async def _post(self, route: str, wait: float = 0, **fields: object) -> Wire:
        """The node answers a repeated settlement like the first."""
        call = Call("POST", f"/broker/{route}", dumps({"group": self._group, **fields}), True)
        call.wait = wait
        if route == "lease":
            call.on_given_up = lambda request: self._late.keep(request, self._lease)
        return dict(await self._cluster.send(call))

    async def _release_late(self, messages: list[Wire]) -> None:
        leases: dict[str, list[str]] = {}
        for wire in messages:
            leases.setdefault(wire.get("topic", self._topics[0]), []).append(wire["lease"])
        for topic, some in leases.items():
            await self._post("settle", topic=topic, release=some)
        self._changed()

    async def _poll(self, topics: list[str], acks: list[Hold], limit: int, wait: float) -> Wire:
        fields: Wire = {"topic": topics[0], "ack": [hold.lease for hold in acks]}
        if len(self._topics) > 1:
            fields = {
                "queues": [given(topic=it, weight=self._weights[it]) for it in topics],
                "ack": [
                    {"topic": it.job.topic, "group": self._group, "lease": it.lease} for it in acks
                ],
            }
        times = {"lease_ms": ms_of(self._lease), "wait_ms": ms_of(wait)}
        return await self._post("lease", wait, limit=limit, encoding="b64", **times, **fields)

    def _peek(self, higher: list[str]) -> None:
        async def peek() -> None:
            sent = monotonic()
            try:
                reply = await self._poll(
                    higher, [], min(BATCH_MAX, self._concurrency or 1), WAIT_SECONDS
                )
            except AyderError as error:
                return await self._failed(error)
            if reply["messages"]:
                self._accept(reply["messages"], sent)

        if not _is_busy(self._peeking):
            self._peeking = self._spawn(peek())

    async def _take(self, acks: list[Hold], limit: int) -> None:
        # The answers to acknowledgements come with the reply, so a request with some does not wait.
        wait = 0 if acks or (self._until_empty and not self._is_held_back) else WAIT_SECONDS
        sent, settlements = monotonic(), self._settlements
        try:
            reply = await self._poll(self._topics, acks, limit, wait)
        except AyderError as error:
            self._acks += self._worth_another(acks, error)
            return await self._failed(error)
        except asyncio.CancelledError:
            self._acks += acks
            raise
        messages, left = reply["messages"], reply.get("rate_left", math.inf)
        if left + len(messages) > self._rate_left:
            self._rate_wasted = 0
        self._rate_left = left
        # An acknowledgement can free a key's next job, and a poll can end as a rate recovers.
        is_none = self._until_empty and not (messages or acks)
        self._is_held_back = is_none and sent < self._surplus_due
        is_none &= not self._is_held_back
        for topic in self._topics:
            if is_none and await has_ready(self._cluster, topic, self._group):
                is_none, self._is_held_back = False, True
        self._is_empty = is_none and settlements == self._settlements and not self._late.releasing
        self._streak = self._streak if messages else 0
        self._conclude(acks, reply, self._topics[0])
        self._accept(messages, sent)

    def _accept(self, messages: list[Wire], sent: float) -> None:
        holds, renewed = [], self._renewed(sent)
        for wire in messages:
            topic = wire.get("topic", self._topics[0])
            holds.append(Hold(topic, self._ranks[topic], wire, renewed))
        if any(hold.job.has_expired for hold in holds):
            self._wary_until = monotonic() + WARY_SECONDS
        # A crash costs each waiting job an attempt. So only first attempts wait, never a last one.
        line: list[Hold] = []
        for hold in sorted([*self._waiting, *holds], key=lambda it: (it.rank, it.job.attempt <= 1)):
            if self._is_suspect(hold.job):
                self._admit_suspect(hold, has_place=len(line) < self._free())
            else:
                line.append(hold)
        free = max(0, self._free())
        again = [hold for hold in line[free:] if hold.job.attempt > 1]
        # Nor may a lower job overtake one that is given back.
        lowest = again[0].rank if again else math.inf
        self._waiting = deque(line[:free])
        spare: list[Hold] = []
        for hold in line[free:]:
            (spare if hold.job.attempt > 1 or hold.rank > lowest else self._waiting).append(hold)
        self._give_back(spare)
        self._begin()

    def _renewed(self, sent: float) -> float:
        """After a poll or a failover, a lease began shortly before the reply, not at the call."""
        return max(sent, monotonic() - self._lease / 8)

    def _give_back(self, holds: list[Hold] | deque[Hold]) -> None:
        for hold in holds:
            hold.verdict = RELEASE
            self._others.append(hold)
            self._rate_wasted += 1
            self._streak = 0
        holds.clear()

    def _give_back_stale(self) -> None:
        patience = min(WAITING_SECONDS_MAX, self._lease / 3)
        # Higher jobs go in front, so the one that has waited longest can be at either end.
        if (
            self._waiting
            and monotonic() - min(self._waiting[0].arrived, self._waiting[-1].arrived) > patience
        ):
            self._give_back(self._waiting)

    def _begin(self) -> None:
        self._begin_suspect()
        self._give_back_stale()
        while self._waiting and self._free() > 0 and not self._stopping.is_set():
            self._start(self._waiting.popleft())

    def _start(self, hold: Hold) -> None:
        self._running.add(hold)
        self._spawn(self._perform(hold))

    async def _perform(self, hold: Hold) -> None:
        job, began = hold.job, monotonic()
        job.stopping, txn = self._told, Transaction(self._tracing, self._cluster.encoder)
        verdict, is_stored = await self._try(hold, txn)
        if (attempt := hold.attempt) and attempt.has_begun and not attempt.gone.done():
            self._overdue += 1
            self._spawn(self._outwait(job, attempt))
        self._streak += 1
        self._handler_seconds += (monotonic() - began - self._handler_seconds) / min(
            8, self._streak
        )
        self._running.discard(hold)
        if self._suspect is hold:
            self._suspect = None
            if not is_stored:
                self._unconfirmed.add(hold)
        hold.verdict = verdict or ("ack", {})
        self._has_retried |= hold.verdict[0] == "retry"
        job._seconds, job._reason = monotonic() - began, hold.verdict[1].get("reason") or None
        if is_stored:
            self._call(self._on_settled, job, "acked")
        else:
            (self._acks if verdict is None else self._others).append(hold)
        self._changed()
        self._begin()

    async def _try(self, hold: Hold, txn: Transaction) -> Ending:
        failure = await self._handle(hold, self._handler, self._timeout, hold.job, txn)
        return await self._judge(hold, txn, failure)

    def _handle(
        self, hold: Hold, handler: Handler, seconds: float, *args: object
    ) -> asyncio.Future[BaseException | None]:
        hold.deadline = min(hold.deadline, monotonic() + seconds)
        attempt = hold.attempt = Attempt(hold.job.aborted)
        span = self._tracing.processing(self._group, [hold.job], is_job=True)
        handler.start(attempt, span, *args)
        return attempt.failure

    async def _store(self, hold: Hold, txn: Transaction) -> bool | AyderError:
        """Acknowledges a job with its changes. False: it has none. Returns a topic's refusal."""
        if not txn._parts():
            return False
        settle = {"topic": hold.job.topic, "group": self._group, "ack": [hold.lease]}
        return await store_creating(self._cluster, txn, settle=[settle]) or True

    async def _judge(self, hold: Hold, txn: Transaction, failure: BaseException | None) -> Ending:
        txn._seal()
        job = hold.job
        verdict = hold.verdict or job._verdict
        if job.is_cancelled and fatal_of(failure) is None:
            return RELEASE, False
        if failure is None and verdict is None:
            try:
                if isinstance(stored := await self._store(hold, txn), bool):
                    return None, stored
                # Another attempt would repeat the handler's effects, and end the same way.
                verdict, failure = ("reject", failure_of(stored)), stored
            except (AyderError, TypeError) as error:
                failure = error
        elif verdict is not None and verdict[0] == "reject" and txn._parts():
            self._cluster.warn(f"A rejected job of {job.topic} stores nothing of its txn")
        if failure is None:
            return verdict, False
        if (fatal := fatal_of(failure)) is not None:
            self._fail(fatal)
        elif not self._call(self._on_error, failure, job):
            last = ", and is dead" if verdict is not None and verdict[0] == "reject" else ""
            log.error("%r has failed in attempt %d%s", job, job.attempt, last, exc_info=failure)
        if isinstance(failure, Unusable):
            return RELEASE, False
        return verdict or ("retry", failure_of(failure)), False

    async def _outwait(self, job: Job, attempt: Attempt) -> None:
        """A handler keeps its place beyond its time, but one that hangs must not stop all work."""
        await asyncio.wait([attempt.gone], timeout=self._lease)
        if not attempt.gone.done():
            log.warning("The handler of %r does not end, and another takes its place", job)
        self._overdue -= 1
        self._begin()

    def _call(self, callback: Callable[..., object] | None, *args: object) -> bool:
        """Hands a callback, if there is one, to the thread of the log."""
        if callback is None:
            return False

        def call() -> None:
            in_handler.set(True)
            try:
                with _django.around_function():
                    callback(*args)
            except BaseException as error:
                log.error("A callback of %s has failed", self._name, exc_info=error)

        log.put(call)
        return True

    def _changed(self) -> None:
        """Notes that the queue may have a job again: a retry, or the next one of a key."""
        self._settlements += 1
        self._is_empty = False

    def _settle_due(self) -> None:
        oldest = monotonic() - self._lease / 3
        held = self._running if self._suspect is None else {*self._running, self._suspect}
        due = [hold for hold in held if not hold.is_over and hold.renewed < oldest]
        due = sorted(due, key=lambda hold: hold.renewed)[: BATCH_MAX - OTHERS_MAX]
        count = chars = 0
        while count < min(OTHERS_MAX, len(self._others)) and chars < REASONS_CHARS_MAX:
            _, fields = self._others[count].verdict or RELEASE
            chars += len(fields.get("reason", "")) + len(fields.get("stack_trace", ""))
            count += 1
        ended, self._others = self._others[:count], self._others[count:]
        count = BATCH_MAX - len(ended) - len(due)
        ended, self._acks = ended + self._acks[:count], self._acks[count:]
        if ended or due:
            self._settling = self._spawn(self._settle_all(ended, due))

    async def _settle_all(self, ended: list[Hold], due: list[Hold]) -> None:
        queues: dict[str, tuple[list[Hold], list[Hold]]] = {}
        for at, holds in enumerate((ended, due)):
            for hold in holds:
                queues.setdefault(hold.job.topic, ([], []))[at].append(hold)
        await asyncio.gather(*(self._settle(topic, *holds) for topic, holds in queues.items()))

    async def _settle(self, topic: str, ended: list[Hold], due: list[Hold]) -> None:
        sent, lease_ms = monotonic(), ms_of(self._lease)
        lists: Wire = {"extend": [{"lease": hold.lease, "lease_ms": lease_ms} for hold in due]}
        for hold in ended:
            kind, fields = hold.verdict or RELEASE
            item = {"lease": hold.lease, **fields} if fields else hold.lease
            lists.setdefault(kind, []).append(item)
        try:
            reply = await self._post("settle", topic=topic, **lists)
        except AyderError as error:
            # A node may refuse the size of a stack trace.
            if error.status in (400, 413):
                traces = [(hold.verdict or RELEASE)[1].pop("stack_trace", "") for hold in ended]
                if any(traces):
                    return await self._settle(topic, ended, due)
            await self._failed(error)
            self._others += self._worth_another(ended, error)
            return
        results = self._conclude(ended, reply, topic)
        for hold in due:
            result = results.get((topic, hold.lease), {})
            if result.get("outcome") == "extended":
                hold.renewed = self._renewed(sent)
            elif hold in self._running or hold is self._suspect:
                hold.lose(result.get("cancelled", False))
        if ended:
            self._changed()

    def _worth_another(self, holds: Iterable[Hold], error: AyderError) -> list[Hold]:
        """The settlements of a failed call that are worth another. The others are logged."""
        worth = []
        for hold in holds:
            if not self._stopping.is_set() and monotonic() < hold.renewed + self._lease:
                worth.append(hold)
                continue
            self._unconfirmed.discard(hold)
            if hold.attempt is not None:
                log.warning("%r is not settled, and may run again: %s", hold.job, error)
        return worth

    def _conclude(
        self, ended: Iterable[Hold], reply: Wire, topic: str
    ) -> dict[tuple[str, str], Wire]:
        """Returns the results by topic and lease: two queues can have leases of one name."""
        results = {(one.get("topic", topic), one["lease"]): one for one in reply.get("results", ())}
        for hold in ended:
            if hold in self._unconfirmed:
                self._unconfirmed.remove(hold)
                if hold.attempt is None and hold.is_postponed:
                    self._surplus_due = monotonic() + SURPLUS_SECONDS
            if hold.attempt is None:
                continue
            result = results.get((hold.job.topic, hold.lease), {})
            outcome = result.get("outcome", "expired")
            if hold.job.is_cancelled or result.get("cancelled"):
                outcome = "cancelled"
            elif outcome == "expired":
                log.warning("The lease of %r is over: another worker may do it again", hold.job)
            self._call(self._on_settled, hold.job, outcome)
        return results

    async def _failed(self, error: AyderError) -> None:
        """Waits after a failure that may pass. Any other stops the worker."""
        if is_transient(error):
            if not self._call(self._on_error, error, None):
                log.warning("%s keeps trying: %s", self._name, error)
            await wait_for(self._stopping, PAUSE_SECONDS)
        else:
            self._fail(error)


def _is_busy(task: asyncio.Task[None] | None) -> bool:
    return task is not None and not task.done()
