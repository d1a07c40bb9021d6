"""The handle of a task that was sent."""

from __future__ import annotations

from typing import (
    Any,
    Generic,
    cast,
)

from .._errors import AyderError
from .._records import Duration, seconds_of
from .._runtime import runtime
from . import outcomes
from .definition import (
    Place,
    R_co,
)
from .outcomes import State, TaskStatus
from .run import Inline
from .space import Space


class _Handle(Generic[R_co]):
    def __init__(self, space: Space, sent: Place | Inline) -> None:
        self._space, self._cluster = space, space.cluster
        self._inline = sent if isinstance(sent, Inline) else None
        self._place = sent.place if isinstance(sent, Inline) else sent
        self.name, self.id = self._place.name, self._place.id
        self.address = self._place.address
        """Its place in the task set, such as `normal:17`, which `tasks.get` and `retry` take."""
        self.txn = self._inline.txn if self._inline else None
        """In the inline mode: the changes that the task, or its `on_dead`, would have stored."""
        self._final = self._inline.status if self._inline else None
        self._has_ended = False

    def __str__(self) -> str:
        return str(self._place)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self}>"

    def _note(self, status: TaskStatus[R_co]) -> TaskStatus[R_co]:
        """Keeps an end, but no failure: a redrive can undo that."""
        if status.state in ("done", "cancelled"):
            self._final = status
        self._has_ended |= status.state == "ended"
        return status

    async def _status(self) -> TaskStatus[R_co]:
        return self._final or self._note(
            await outcomes.describe_task(self._cluster, self._place, self._has_ended)
        )

    async def _state(self) -> State:
        status = self._final or await outcomes.look(
            self._cluster, self._place, True, self._has_ended
        )
        return self._note(status).state

    async def _progress(self) -> Any:
        if self._inline:
            return self._inline.progress
        found = await outcomes.read(self._cluster, self._place, "p")
        return None if found is None else found.value

    async def _result(self, timeout: Duration | None) -> R_co:
        seconds = None if timeout is None else seconds_of(timeout)
        status = self._final or self._note(
            await self._space.waiting.outcome(self._place, seconds, self._has_ended)
        )
        if status.state == "ended":
            why = "it has no result_ttl, or that has passed"
            raise AyderError("result_unavailable", f"The task {self} has left no result: {why}")
        if status.error is not None:
            raise status.error
        return cast("R_co", status.result)

    async def _cancel(self) -> bool:
        return not self._inline and await outcomes.cancel(self._cluster, self._place)


class Handle(_Handle[R_co]):
    """A task that was sent. `tasks.handle(str(handle))` rebuilds it in any process."""

    def status(self) -> TaskStatus[R_co]:
        """Its state and attempts, with the result or the error if it has one."""
        return runtime().block(self._status(), self._cluster.timeout)

    def state(self) -> State:
        return runtime().block(self._state(), self._cluster.timeout)

    def progress(self) -> Any:
        """What its handler has last reported, or None."""
        return runtime().block(self._progress(), self._cluster.timeout)

    def result(self, timeout: Duration | None = None) -> R_co:
        """Waits. Raises `task_failed`, `cancelled`, `result_unavailable` or `timed_out`."""
        return runtime().block(self._result(timeout), self._cluster.timeout)

    def cancel(self) -> bool:
        """Cancels it, and with an id all its sends. Returns whether one was waiting or running."""
        return runtime().block(self._cancel(), self._cluster.timeout)


class AsyncHandle(_Handle[R_co]):
    """A task that was sent. `tasks.handle(str(handle))` rebuilds it in any process."""

    async def status(self) -> TaskStatus[R_co]:
        """Its state and attempts, with the result or the error if it has one."""
        return await runtime().defer(self._status(), self._cluster.timeout)

    async def state(self) -> State:
        return await runtime().defer(self._state(), self._cluster.timeout)

    async def progress(self) -> Any:
        """What its handler has last reported, or None."""
        return await runtime().defer(self._progress(), self._cluster.timeout)

    async def result(self, timeout: Duration | None = None) -> R_co:
        """Waits. Raises `task_failed`, `cancelled`, `result_unavailable` or `timed_out`."""
        return await runtime().defer(self._result(timeout), self._cluster.timeout)

    async def cancel(self) -> bool:
        """Cancels it, and with an id all its sends. Returns whether one was waiting or running."""
        return await runtime().defer(self._cancel(), self._cluster.timeout)
