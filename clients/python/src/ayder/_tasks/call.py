"""Calls a task's handler or its `on_dead` in this process, which is a worker or its child."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from .._job import Job
from .._records import Wire
from .._service import Handler, Offload
from .._transaction import Transaction
from .definition import DeadTask, Definition, Place, id_of, number_of
from .hooks import RunInfo
from .run import TaskRun, current, encode_result, finish
from .space import Space


class Call:
    """A call of the application's function, in a thread or on its loop."""

    def __init__(
        self, space: Space, task: Definition, job: Job, txn: Transaction, args: Wire
    ) -> None:
        name, level = job.headers["task"], job.topic.rpartition(".")[2]
        id = id_of(job, name)
        self.txn, self._space, self.tracing = txn, space, space.tracing
        self.run: TaskRun | None = None
        self.outcome: bytes | Exception | None = None
        function: Callable[[], object]
        if level == "dead":
            reason = job.headers.get("origin_stack_trace", job.headers.get("reason", ""))
            info = DeadTask(reason, number_of(job, "attempts") or 0, id)
            function = partial(task.on_dead, args, info, txn) if task.on_dead else lambda: None
        else:
            place = Place(space.name, level, job.partition, name, id, job.offset)
            self.run, function = TaskRun(space, place, job, txn), partial(task.function, **args)
        self._is_kept = self.run is not None and task.result_ttl is not None
        self.is_async = task.is_async if self.run else inspect.iscoroutinefunction(task.on_dead)
        self._function = space.hooks.running(
            function, RunInfo(name, id, args, job, txn, not self.run)
        )

    def _begin(self) -> Any:
        if self.run is not None:
            current.set(self.run)
        return self._function()

    def _keep(self, result: object) -> None:
        if self._is_kept:
            self.outcome = encode_result(self._space, result)

    def alone(self) -> None:
        self._keep(finish(self._begin()))

    def in_thread(self) -> Awaitable[None] | None:
        """A wrapper can hide that its function is a coroutine."""
        if inspect.isawaitable(result := self._begin()):
            return self._await(result)
        self._keep(result)
        return None

    async def on_loop(self) -> None:
        await self._await(self._begin())

    async def _await(self, result: Awaitable[object]) -> None:
        self._keep(await result)


def handlers_of(
    home: asyncio.AbstractEventLoop | None, offload: Offload | None = None
) -> dict[bool, Handler]:
    """What runs a `Call`, by its `is_async`."""
    plain = Handler(Call.alone if home is None else Call.in_thread, home, offload)
    return {False: plain, True: plain if home is None else Handler(Call.on_loop, home)}
