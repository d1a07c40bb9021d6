"""One attempt of a task as its handler sees it, and the inline mode, which needs no node."""

from __future__ import annotations

import asyncio
import inspect
import json
from base64 import b64encode
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from time import time
from typing import Any

from .. import _django, _keys
from .._cluster import optional_keys
from .._errors import AyderError, failure_of, reason_of
from .._job import Job
from .._log import log
from .._records import Wire
from .._runtime import runtime, wait_for
from .._transaction import Transaction
from .._waiting import Event, Future
from .definition import ATTEMPTS_MAX, DAY, DeadTask, Definition, Place, Prepared, error_outcome
from .hooks import RunInfo
from .outcomes import TaskStatus, status_of
from .space import Space

PROGRESS_SECONDS = 1


class TaskRun:
    """The attempt that `tasks.current` stands for."""

    def __init__(
        self, space: Space, place: Place, job: Job, txn: Transaction, is_inline: bool = False
    ) -> None:
        self.job = job
        self.txn = txn
        """Is stored exactly once, together with the result."""
        self.id = place.id
        self._cluster, self._place, self._is_inline = space.cluster, place, is_inline
        task = space.definitions.get(place.name)
        self._ttl = (task and task.progress_ttl) or DAY
        self._progress: bytes | None = None
        self._writing: tuple[Future[None], asyncio.Event] | None = None
        self._has_ended = False

    @property
    def handle(self) -> str:
        """The string of this task's handle."""
        return str(self._place)

    def progress(self, value: object) -> None:
        """Returns at once. The newest value is stored once a second, and at the end."""
        try:
            self._progress = self._cluster.encoder(value)
        except TypeError as error:
            return self._cluster.warn(f"The progress of {self._place.name} is dropped: {error}")
        if self._writing is None and not (self._is_inline or self._has_ended):
            ended = asyncio.Event()
            self._writing = runtime().submit(self._write(ended)), ended

    async def _write(self, ended: asyncio.Event) -> None:
        written, is_last = None, False
        while not is_last:
            is_last, value = self._has_ended, self._progress
            try:
                if value != written:
                    with optional_keys():
                        await _keys.put(self._cluster, self._place.key("p"), value, ttl=self._ttl)
                    written = value
            except AyderError as error:
                self._cluster.warn(f"The progress of {self._place.name} is not stored: {error}")
            if not self._has_ended:
                await wait_for(ended, PROGRESS_SECONDS)

    async def _end(self) -> None:
        self._has_ended = True
        if self._writing is not None:
            self._writing[1].set()
            await asyncio.wrap_future(self._writing[0])


current: ContextVar[TaskRun] = ContextVar("ayder_task")


def encode_result(space: Space, result: object) -> bytes | Exception:
    """What `json_default` raises is no failure of the task."""
    try:
        return space.cluster.encoder({"result": result})
    except Exception as error:
        return error


def finish(result: object) -> object:
    """Without an event loop of the application, a coroutine gets one of its own."""

    async def awaited(awaitable: Awaitable[object]) -> object:
        async with _django.around_coroutine():
            return await awaitable

    return asyncio.run(awaited(result)) if inspect.isawaitable(result) else result


@dataclass
class Inline:
    """What has become of a task in the inline mode."""

    place: Place
    status: TaskStatus[Any]
    progress: Any = None
    txn: Transaction | None = None


Caller = Callable[..., Awaitable[object]]
"""Calls a function with arguments, in the way of `Tasks` or of `AsyncTasks`."""


async def run_inline(space: Space, send: Prepared[Any], offset: int, call: Caller) -> Inline:
    place = Place(space.name, send.priority, 0, send.name, send.id, offset)
    if (task := space.definitions.get(send.name)) is None:
        return Inline(place, status_of(error_outcome("task_failed", f"Unknown task {send.name}")))
    attempt, progress, reason = 1, None, "The task gives itself back again and again"
    for _ in range(ATTEMPTS_MAX):
        run = _inline_run(space, place, send, attempt)
        result = await _attempt(space, task, run, json.loads(send.value), call)
        progress = progress if run._progress is None else json.loads(run._progress)
        kind, fields = run.job._verdict or ("ack", {})
        if kind == "ack":
            unkept = TypeError("The task has no result_ttl")
            value = unkept if task.result_ttl is None else encode_result(space, result)
            outcome = json.loads(value) if isinstance(value, bytes) else unavailable(value)
            return Inline(place, status_of(outcome, attempt), progress, _changed(run.txn))
        if kind == "reject" or (kind == "retry" and attempt == task.attempts_of(run.job)):
            reason = fields.get("stack_trace") or fields["reason"]
            break
        attempt += kind == "retry"
    txn = Transaction(space.tracing, space.cluster.encoder)
    if task.on_dead is not None:
        args = json.loads(send.value)
        on_dead = partial(task.on_dead, args, DeadTask(reason, attempt, send.id), txn)
        await call(
            space.hooks.running(on_dead, RunInfo(task.name, send.id, args, run.job, txn, True))
        )
    txn._seal()
    status = status_of(error_outcome("task_failed", reason), attempt)
    return Inline(place, status, progress, _changed(txn))


def unavailable(error: BaseException) -> Wire:
    return error_outcome("result_unavailable", f"The result cannot be stored: {reason_of(error)}")


def _changed(txn: Transaction) -> Transaction | None:
    return txn if txn._parts() else None


def _inline_run(space: Space, place: Place, send: Prepared[Any], attempt: int) -> TaskRun:
    wire: Wire = {"partition": 0, "offset": place.offset, "timestamp_ms": int(time() * 1000)}
    wire |= {"attempt": attempt, "headers": send.headers}
    for name, text in (("value_b64", send.value), ("key_b64", send.key)):
        wire |= {} if text is None else {name: b64encode(text.encode())}
    job = Job(place.topic, wire)
    job.stopping = Event()
    return TaskRun(space, place, job, Transaction(space.tracing, space.cluster.encoder), True)


async def _attempt(
    space: Space, task: Definition, run: TaskRun, args: Wire, call: Caller
) -> object:
    token = current.set(run)
    try:
        info = RunInfo(task.name, run.id, args, run.job, run.txn, False)
        return await call(space.hooks.running(partial(task.function, **args), info))
    except Exception as error:
        log.error("%r has failed in attempt %d", run.job, run.job.attempt, exc_info=error)
        run.job._verdict = run.job._verdict or ("retry", failure_of(error))
        return None
    finally:
        run.txn._seal()
        current.reset(token)
