"""The iterators of lists, tails and watches. Unlike a generator, one can be closed as it waits."""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import AsyncGenerator, Coroutine, Generator
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ._runtime import Runtime, runtime, unless_set
from ._streams import Expiring

if TYPE_CHECKING:
    from typing_extensions import Self

T = TypeVar("T")


class _Pages(Generic[T]):
    """Takes pages from the private loop. It belongs to the process that asks for the first."""

    def __init__(self, pages: AsyncGenerator[list[T], None], timeout: float) -> None:
        self._pages, self._timeout = pages, timeout
        self._items: deque[T] = deque()
        self._end = math.inf
        self._owner: Runtime | None = None
        self._is_closed = False
        self._closing = asyncio.Event()

    def _needs_page(self) -> bool:
        """After the timeout, the request for a page raises."""
        return not self._is_closed and (not self._items or monotonic() >= self._end)

    def _next_page(self) -> Coroutine[Any, Any, list[T] | None]:
        self._owner = self._owner or runtime()
        if not self._owner.is_current:
            raise RuntimeError(
                "This iterator belongs to the parent process: begin one after the fork"
            )
        return self._fetch()

    async def _fetch(self) -> list[T] | None:
        async def next_page() -> list[T] | None:
            return await anext(self._pages, None)

        return None if self._is_closed else await unless_set(self._closing, next_page())

    def _keep(self, page: list[T] | None) -> None:
        if page is None:
            self._close()
        else:
            self._items.extend(page)
            self._end = page.end if isinstance(page, Expiring) else math.inf

    def _close(self) -> None:
        was_closed, self._is_closed = self._is_closed, True
        if not was_closed and self._owner is not None and self._owner.is_current:
            self._owner.submit(_end(self._closing, self._pages))

    def __del__(self) -> None:
        self._close()


async def _end(closing: asyncio.Event, pages: AsyncGenerator[Any, None]) -> None:
    closing.set()
    # One that is still running gets cancelled, which ends it too.
    with suppress(RuntimeError):
        await pages.aclose()


def _thrown(kind: Any, value: Any) -> Any:
    return value if isinstance(value, BaseException) else kind


class Stream(_Pages[T], Generator[T, None, None]):
    """An iterator. As a context manager it closes at the end of the block."""

    def send(self, value: None, /) -> T:
        try:
            while self._needs_page():
                self._keep(runtime().block(self._next_page(), self._timeout))
        except BaseException:
            self._close()
            raise
        if self._is_closed:
            raise StopIteration
        return self._items.popleft()

    def throw(self, kind: Any, value: Any = None, traceback: Any = None, /) -> T:
        self._close()
        raise _thrown(kind, value)

    def close(self) -> None:
        """Ends the iteration, also one that waits in another thread."""
        self._close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._close()


class AsyncStream(_Pages[T], AsyncGenerator[T, None]):
    """An iterator. As a context manager it closes at the end of the block."""

    async def asend(self, value: None, /) -> T:
        try:
            while self._needs_page():
                self._keep(await runtime().defer(self._next_page(), self._timeout))
        except BaseException:
            self._close()
            raise
        if self._is_closed:
            raise StopAsyncIteration
        return self._items.popleft()

    async def athrow(self, kind: Any, value: Any = None, traceback: Any = None, /) -> T:
        self._close()
        raise _thrown(kind, value)

    async def aclose(self) -> None:
        """Ends the iteration, also one that waits in another task."""
        self._close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._close()
