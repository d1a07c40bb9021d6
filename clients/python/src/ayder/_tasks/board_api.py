"""The methods by which `Tasks` and `AsyncTasks` read tasks, and handle the dead ones."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from types import EllipsisType
from typing import TYPE_CHECKING, Any, TypeVar

from . import board, dead
from .board import Listed, TaskChoice, TaskInfo, TaskPage
from .dead import TasksRetried
from .handle import AsyncHandle, Handle
from .space import Space

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")
Verb = Callable[[Space], Coroutine[Any, Any, T]]
Address = str | Handle[Any] | AsyncHandle[Any]
"""Like `normal:17`, or a handle, or the string of that."""


class Board:
    def _ask(self, verb: Verb[T], if_inline: T) -> T:
        raise NotImplementedError

    def get(self, address: Address) -> TaskInfo | None:
        """All that is known of a task; None if retention has deleted it."""
        return self._ask(lambda space: board.get(space, address), None)

    def list(
        self,
        state: Listed,
        *,
        limit: int = 100,
        after: str | None = None,
        **choice: Unpack[TaskChoice],
    ) -> TaskPage:
        """A page of tasks: dead and finished ones newest first, the others oldest first."""
        return self._ask(
            lambda space: board.page_of(space, state, choice, limit, after), TaskPage()
        )

    def count(self, state: Listed, **choice: Unpack[TaskChoice]) -> int:
        """How many tasks `list` has. Unlike `counts`, it reads them all."""
        return self._ask(lambda space: board.count(space, state, choice), 0)

    def retry(
        self,
        address: Address | EllipsisType = ...,
        *,
        include_superseded: bool = False,
        **choice: Unpack[TaskChoice],
    ) -> TasksRetried:
        """Runs dead tasks again. Of many, those whose id has a later send stay dead."""
        return self._ask(
            lambda space: dead.retry(space, address, choice, include_superseded), TasksRetried()
        )

    def retry_dead(self) -> int:
        """Like `retry()`, but returns how many run again, and warns of the others."""
        return self._ask(dead.retry_all, 0)

    def discard_dead(
        self, address: Address | EllipsisType = ..., **choice: Unpack[TaskChoice]
    ) -> int:
        """Discards one dead task for good, some or all, and counts them."""
        return self._ask(lambda space: dead.discard(space, address, choice), 0)


class AsyncBoard:
    async def _ask(self, verb: Verb[T], if_inline: T) -> T:
        raise NotImplementedError

    async def get(self, address: Address) -> TaskInfo | None:
        """All that is known of a task; None if retention has deleted it."""
        return await self._ask(lambda space: board.get(space, address), None)

    async def list(
        self,
        state: Listed,
        *,
        limit: int = 100,
        after: str | None = None,
        **choice: Unpack[TaskChoice],
    ) -> TaskPage:
        """A page of tasks: dead and finished ones newest first, the others oldest first."""
        return await self._ask(
            lambda space: board.page_of(space, state, choice, limit, after), TaskPage()
        )

    async def count(self, state: Listed, **choice: Unpack[TaskChoice]) -> int:
        """How many tasks `list` has. Unlike `counts`, it reads them all."""
        return await self._ask(lambda space: board.count(space, state, choice), 0)

    async def retry(
        self,
        address: Address | EllipsisType = ...,
        *,
        include_superseded: bool = False,
        **choice: Unpack[TaskChoice],
    ) -> TasksRetried:
        """Runs dead tasks again. Of many, those whose id has a later send stay dead."""
        return await self._ask(
            lambda space: dead.retry(space, address, choice, include_superseded), TasksRetried()
        )

    async def retry_dead(self) -> int:
        """Like `retry()`, but returns how many run again, and warns of the others."""
        return await self._ask(dead.retry_all, 0)

    async def discard_dead(
        self, address: Address | EllipsisType = ..., **choice: Unpack[TaskChoice]
    ) -> int:
        """Discards one dead task for good, some or all, and counts them."""
        return await self._ask(lambda space: dead.discard(space, address, choice), 0)
