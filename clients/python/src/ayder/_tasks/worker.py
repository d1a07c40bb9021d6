"""Runs tasks: one worker serves the dead letters and the three priorities."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from time import monotonic, time
from typing import Any, TypedDict

from .._cluster import optional_keys
from .._errors import AyderError
from .._job import RELEASE, Hold, Job, Verdict, delay_ms_of
from .._log import log
from .._records import Duration, Wire, dumps, seconds_of
from .._runtime import in_thread, unless_set
from .._transaction import Transaction, store
from .._worker import Ending, Working
from .call import Call, handlers_of
from .children import Children
from .definition import (
    DAY,
    GROUP,
    HOUR,
    PRIORITIES,
    Definition,
    Place,
    arguments_of,
    error_outcome,
    id_of,
    is_name,
    number_of,
)
from .last_errors import LastErrors
from .outcomes import put_error
from .run import unavailable
from .space import Resolve, Space

MEETINGS_MAX = 10_000
MEETING_SECONDS = 600
POSTPONE_SECONDS_MAX = 60
# The most results that share a transaction, and the largest of them.
RESULTS_MAX = 100
SHARED_BYTES_MAX = 4096


class TaskWorkOptions(TypedDict, total=False):
    """How a worker of tasks works. Those that `work` has too mean the same."""

    concurrency: int
    lease: Duration
    timeout: Duration | None
    """For tasks that have no time limit of their own."""
    prefetch: int
    until_empty: bool
    stop_timeout: Duration | None
    on_error: Callable[[BaseException, Job | None], object] | None
    on_settled: Callable[[Job, str], object] | None
    resolve: Resolve | None
    """Returns the task for a name that is not defined, or None. It may block, as by an import."""
    unknown_timeout: Duration
    """How long a task with an unknown name is postponed before it is dead. Default: an hour."""


class _Serving(Working):
    """Finds a job's definition, or postpones the job."""

    def __init__(
        self,
        space: Space,
        levels: tuple[str, ...],
        home: asyncio.AbstractEventLoop | None,
        options: TaskWorkOptions,
    ) -> None:
        own: Any = dict(options, queue=False)
        self._resolve = own.pop("resolve", None)
        if self._resolve is not None and not callable(self._resolve):
            raise TypeError("resolve must be a function")
        self._patience = seconds_of(own.pop("unknown_timeout", HOUR))
        self._handlers = handlers_of(home)
        topics = [f"{space.name}.{level}" for level in levels]
        super().__init__(space.cluster, space.tracing, topics, GROUP, self._handlers[False], own)
        self._space = space
        # When a job with an unknown name was first and last met, in the order of the latter.
        self._meetings: dict[tuple[str, int, int], tuple[float, float]] = {}

    async def _find(self, name: str, job: Job) -> Definition | None:
        definitions = self._space.definitions
        if name in definitions or self._resolve is None:
            return definitions.get(name)
        found = await unless_set(
            self._stopping, in_thread(lambda: self._space.resolve(name, self._resolve))
        )
        if isinstance(found, BaseException):
            self._report(found, job)
            return None
        return found

    def _postpone(self, job: Job) -> Verdict | None:
        """Another worker may know the name, as during a deployment. None: the time is over."""
        meetings, now, where = self._meetings, monotonic(), (job.topic, job.partition, job.offset)
        first, _ = meetings.pop(where, (now, now))
        if self._stopping.is_set():
            return RELEASE
        if now - first >= self._patience:
            return None
        while meetings and now - meetings[oldest := next(iter(meetings))][1] > MEETING_SECONDS:
            del meetings[oldest]
        # To forget another in its favour would keep all of them from ever being given up.
        if len(meetings) < MEETINGS_MAX:
            meetings[where] = first, now
        delay = min(POSTPONE_SECONDS_MAX, 1 + (now - first) / 10) * random.uniform(0.5, 1)
        return "release", {"delay_ms": delay_ms_of(delay)}

    def _report(self, error: BaseException, job: Job) -> None:
        if not self._call(self._on_error, error, job):
            trace = None if isinstance(error, AyderError) else error
            log.error("%r: %s", job, error, exc_info=trace)


class TaskWorking(_Serving):
    """The worker of a set of tasks."""

    def __init__(
        self,
        space: Space,
        home: asyncio.AbstractEventLoop | None,
        options: TaskWorkOptions,
        children: Children | None,
    ) -> None:
        super().__init__(space, ("dead", *PRIORITIES), home, options)
        self._children = children
        self._errors = LastErrors(space.cluster, space.name)
        self._outcomes: dict[Hold, tuple[str, bytes | Exception, float | None, Wire]] = {}
        self._sharing: dict[Hold, asyncio.Future[bool]] = {}
        self._is_sharing = False

    def _places(self) -> int:
        return self._concurrency if self._children is None else self._children.size

    def _is_suspect(self, job: Job) -> bool:
        if job.attempt <= 1 or self._children is not None:
            return False
        if job.topic == self._topics[0]:
            return super()._is_suspect(job)
        task = self._space.definitions.get(job.headers.get("task", ""))
        # After a crash, the new process has not resolved any name yet.
        return (
            self._resolve is not None if task is None else job.attempt == task.attempts_of(job) + 1
        )

    async def _make(self, hold: Hold, task: Definition, call: Call) -> BaseException | None:
        seconds = task.timeout or self._timeout
        if self._children is not None:
            return await self._children.run(hold, call, seconds)
        failure = await self._handle(hold, self._handlers[call.is_async], seconds, call)
        if call.run is not None:
            await call.run._end()
        return failure

    async def _try(self, hold: Hold, txn: Transaction) -> Ending:
        if hold.rank == 0:
            return await self._run_hook(hold, txn)
        began = time()
        verdict, is_stored = await self._run_task(hold, txn)
        kind, fields = verdict or ("ack", {})
        if kind != "release" and (kind != "ack" or _follows_failure(hold.job)):
            await self._record(hold, kind, fields, began)
        return verdict, is_stored

    async def _record(self, hold: Hold, kind: str, fields: Wire, began: float) -> None:
        """Keeps the error of an attempt until the task ends, and that of its death beyond."""
        job, space = hold.job, self._space
        name = job.headers.get("task", "")
        if not is_name(name) or (job.key_bytes is not None and id_of(job, name) is None):
            return
        priority, task = PRIORITIES[hold.rank - 1], space.definitions.get(name)
        place = Place(space.name, priority, job.partition, name, id_of(job, name), job.offset)
        reason = fields.get("stack_trace") or fields.get("reason", "")
        if kind == "retry":
            if not hold.is_over:
                await self._errors.note(place, reason, fields["delay_ms"] + DAY * 1000)
            return
        if kind == "reject":
            # It precedes the rejection, so that a handle never finds a dead task without it.
            outcome = error_outcome("task_failed", reason) | _attempt_of(job, began)
            ttl = max(DAY, (task and task.result_ttl) or 0)
            try:
                await put_error(self._cluster, place, outcome, ttl)
            except AyderError as error:
                self._report(error, job)
        if _follows_failure(job):
            await self._errors.forget(place)

    async def _run_hook(self, hold: Hold, txn: Transaction) -> Ending:
        job = hold.job
        name, reason = job.headers.get("task", ""), job.headers.get("reason", "")
        if not is_name(name) or reason.startswith("Not a task"):
            return None, False
        task = await self._find(name, job)
        if task is None and not reason.startswith("Unknown task"):
            return self._postpone(job), False
        if task is None or task.on_dead is None or (args := arguments_of(job)) is None:
            return None, False
        failure = await self._make(hold, task, Call(self._space, task, job, txn, args))
        verdict, is_stored = await self._judge(hold, txn, failure)
        if verdict is not None and verdict[0] == "retry":
            verdict[1]["delay_ms"] = delay_ms_of(4 ** min(job.attempt - 1, 10))
        return verdict, is_stored

    async def _run_task(self, hold: Hold, txn: Transaction) -> Ending:
        job, space = hold.job, self._space
        name = job.headers.get("task", "")
        if not is_name(name):
            return self._reject(job, "Not a task: it has no valid header task")
        if (args := arguments_of(job)) is None:
            return self._reject(job, "Not a task: its value is no JSON object")
        if (id := id_of(job, name)) is None and job.key_bytes is not None:
            return self._reject(job, f"Not a task: its key is not {name}/ID")
        if (task := await self._find(name, job)) is None:
            self._cluster.warn(f"{self._name} does not know the task {name}")
            verdict = self._postpone(job)
            return (verdict, False) if verdict else self._reject(job, f"Unknown task {name}")
        # A firing can take over more attempts than its schedule has by now.
        may_have_crashed = job.has_expired or "ayder-schedule" not in job.headers
        # The crash may have been another job's, so the task gets an extra attempt.
        if may_have_crashed and job.attempt > task.attempts_of(job) + 1:
            return self._reject(job, f"Its worker crashed or lost it in {job.attempt - 1} attempts")
        if task.expiry and not job.is_redriven and time() - _due_of(job) >= task.expiry:
            return self._reject(job, f"Expired: it was due more than {task.expiry:g} s ago")
        place = Place(space.name, PRIORITIES[hold.rank - 1], job.partition, name, id, job.offset)
        # An earlier attempt may have stored an error, which no longer holds.
        if job.is_redriven or job.has_expired:
            try:
                await store(self._cluster, Transaction().delete(place.key("r")))
            except AyderError as error:
                self._report(error, job)
        call, began = Call(space, task, job, txn, args), time()
        failure = await self._make(hold, task, call)
        if (outcome := call.outcome) is not None:
            attempt = _attempt_of(job, began)
            if isinstance(outcome, bytes):
                # The result comes last, so that its exact text can be cut out.
                outcome = dumps(attempt)[:-1] + b"," + outcome[1:]
            self._outcomes[hold] = place.key("r"), outcome, task.result_ttl, attempt
        verdict, is_stored = await self._judge(hold, txn, failure)
        self._outcomes.pop(hold, None)
        if verdict is not None and verdict[0] == "retry":
            if job.attempt >= task.attempts_of(job):
                verdict[1].pop("delay_ms", None)
                return ("reject", verdict[1]), False
            verdict[1].setdefault("delay_ms", delay_ms_of(task.pause_after(job.attempt)))
        return verdict, is_stored

    def _reject(self, job: Job, reason: str) -> Ending:
        self._report(AyderError("task_failed", reason), job)
        return ("reject", {"reason": reason}), False

    async def _store(self, hold: Hold, txn: Transaction) -> bool | AyderError:
        """Stores the result with the rest; or else why that has failed; or else the rest alone."""
        if hold not in self._outcomes:
            return await super()._store(hold, txn)
        (key, outcome, ttl, attempt), is_bare = self._outcomes[hold], not txn._parts()
        is_small = isinstance(outcome, bytes) and len(outcome) <= SHARED_BYTES_MAX
        if is_bare and is_small and await self._share(hold):
            return True
        why = outcome if isinstance(outcome, Exception) else None
        stored: bool | AyderError = False
        txn = txn._copy()
        while stored is not True:
            is_last = why is not None
            try:
                txn.put(key, outcome if why is None else unavailable(why) | attempt, ttl=ttl)
                with optional_keys():
                    stored = await super()._store(hold, txn)
            except AyderError as error:
                # Whatever has become of a mere result, the job can still be acknowledged.
                if not is_bare and (error.is_outcome_unknown or error.status == 409):
                    raise
                if error.status == 409:
                    return False  # Its lease is lost, as the acknowledgement will show.
                stored = error
            if isinstance(stored, AyderError):
                why = why or stored
                if is_last:
                    del txn._keys[key]
                    stored = await super()._store(hold, txn)
                    break
        if why is not None and not isinstance(stored, AyderError):
            self._report(AyderError(**unavailable(why)["error"]), hold.job)
        return stored

    async def _share(self, hold: Hold) -> bool:
        """Stores a result together with others. False: each must try by itself."""
        self._sharing[hold] = asyncio.get_running_loop().create_future()
        if not self._is_sharing:
            self._is_sharing = True
            self._spawn(self._store_shared())
        return await self._sharing[hold]

    async def _store_shared(self) -> None:
        while holds := list(self._sharing)[:RESULTS_MAX]:
            txn, leases = Transaction(), dict[str, list[str]]()
            for hold in holds:
                key, outcome, ttl, _ = self._outcomes[hold]
                txn.put(key, outcome, ttl=ttl)
                leases.setdefault(hold.job.topic, []).append(hold.lease)
            settle = [{"topic": it, "group": GROUP, "ack": ack} for it, ack in leases.items()]
            try:
                with optional_keys():
                    is_stored = bool(await store(self._cluster, txn, settle=settle))
            except AyderError:
                is_stored = False
            for hold in holds:
                self._sharing.pop(hold).set_result(is_stored)
        self._is_sharing = False


def _follows_failure(job: Job) -> bool:
    """Whether an earlier attempt, or a send that it has replaced, may have stored its error."""
    return job.attempt > 1 or "replaces_failed" in job._wire


def _attempt_of(job: Job, began: float) -> Wire:
    return {
        "started_ms": int(began * 1000),
        "ended_ms": int(time() * 1000),
        "attempts": job.attempt,
    }


def _due_of(job: Job) -> float:
    delayed = job._wire["timestamp_ms"] + (number_of(job, "delay-ms") or 0)
    return float(max(delayed, number_of(job, "not-before-ms") or 0) / 1000)
