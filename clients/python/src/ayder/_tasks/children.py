"""What a worker of tasks needs of child processes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol

from .._job import Hold
from .call import Call


class Children(Protocol):
    """Processes that make a worker's calls in its place."""

    grace: float
    """The seconds between the notice that a task must end, and the kill."""

    @property
    def size(self) -> int:
        """How many run a task, or can begin one."""

    async def open(
        self, stopping: asyncio.Event, wake: Callable[[], None], fail: Callable[[Exception], None]
    ) -> None:
        """Waits until one is ready. Until `stopping`, it replaces those that end."""

    async def run(self, hold: Hold, call: Call, seconds: float) -> BaseException | None:
        """Leaves the job and the call as a run in this process would. Returns the failure."""

    async def close(self) -> None: ...
