"""Starts and stops the worker of a set of tasks."""

from __future__ import annotations

import asyncio
import inspect
import math
from collections.abc import Callable
from functools import partial

from .._errors import AyderError, is_transient
from .._log import log
from .._runtime import unless_set, wait_for
from .._service import Workforce
from .._transaction import check_names
from .._worker import PAUSE_SECONDS
from .children import Children
from .space import Space
from .worker import TaskWorking, TaskWorkOptions


class Crew(Workforce):
    """Sets the tasks up, and then runs their worker."""

    def __init__(
        self,
        space: Space,
        home: asyncio.AbstractEventLoop | None,
        options: TaskWorkOptions,
        children: Children | None = None,
        on_ready: Callable[[], None] = lambda: None,
    ) -> None:
        check_names("work", options, TaskWorkOptions)
        super().__init__(f"The worker of the tasks {space.name}", space.cluster, None)
        told = options.get("on_settled")
        # What is no plain function goes on as it is, for the worker to refuse.
        if callable(told) and not inspect.iscoroutinefunction(told):
            dead = f"{space.name}.dead"
            options = options | {"on_settled": lambda job, end: job.topic == dead or told(job, end)}
        self._space, self._tasks = space, TaskWorking(space, home, options, children)
        self._children, self._on_ready = children, on_ready
        self._tasks.grace = 0 if children is None else children.grace
        self.was_ready = False
        """Whether a node has answered, and a task could begin. It stays true."""

    @property
    def concurrency(self) -> int:
        return self._tasks.concurrency

    def resize(self, concurrency: int) -> None:
        self._tasks.resize(concurrency)

    async def _set_up(self) -> None:
        while True:
            try:
                return await self._space.set_up()
            except AyderError as error:
                if error.code == "forbidden":
                    need = f"The set-up of the tasks {self._space.name} needs admin once"
                    raise AyderError(error.code, f"{need}: {error.message}", 403) from error
                if not is_transient(error):
                    raise
                if not self._tasks._call(self._tasks._on_error, error, None):
                    log.warning("%s keeps trying: %s", self._name, error)
                await wait_for(self._stopping, PAUSE_SECONDS)

    async def _run(self) -> None:
        if self._children is None:
            return await self._work()
        try:
            # Children that fail are no reason to cut the tasks of the others short.
            fail = partial(self._fail, seconds=math.inf)
            opening = self._children.open(self._stopping, self._tasks._wake, fail)
            await unless_set(self._stopping, opening)
            await self._work()
        finally:
            super()._stop(None)
            await self._children.close()

    async def _work(self) -> None:
        await unless_set(self._stopping, self._set_up())
        if self._stopping.is_set():
            return
        self.was_ready = True
        self._on_ready()
        self._tasks.start()
        guard = asyncio.create_task(self._stop_with_worker())
        await self._tasks.join()
        guard.cancel()
        self._failure = self._failure or self._tasks._failure

    async def _stop_with_worker(self) -> None:
        await self._tasks._stopping.wait()
        if not self._stopping.is_set():
            self._stop(None)

    def _stop(self, seconds: float | None) -> None:
        super()._stop(None)
        if self.was_ready:
            self._tasks._stop(seconds)
