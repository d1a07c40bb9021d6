"""What an application holds of a running worker, consumer or relay."""

from __future__ import annotations

import asyncio
import atexit
import logging
from typing import TYPE_CHECKING, TypeVar

from ._client import Facade
from ._log import log
from ._records import Duration, seconds_of
from ._runtime import in_thread, runtime
from ._service import Service, Workforce, in_handler, running
from ._signals import stopping_on_signals

if TYPE_CHECKING:
    from typing_extensions import Self

S = TypeVar("S", bound=Service)


def _warn_if_unattended(service: Service) -> None:
    if service.is_unattended and service.is_alive:
        # The log's own thread cannot start while the interpreter ends.
        text = "%s ends with its program, which has not waited for it: call wait() or stop()"
        logging.getLogger("ayder").warning(text, service._name)


@atexit.register
def _warn_at_exit() -> None:
    for service in list(running):
        _warn_if_unattended(service)


class _Resizable(Facade[Workforce]):
    @property
    def concurrency(self) -> int:
        """How many handlers run at once. Lowering it ends none, and at 0 none begins."""
        return self._core.concurrency

    @concurrency.setter
    def concurrency(self, value: int) -> None:
        if int(value) != value or value < 0:
            raise ValueError("concurrency must be a whole number, at least 0")
        self._core.resize(int(value))


class Running(Facade[S]):
    def __init__(self, core: S) -> None:
        super().__init__(core)
        core.is_unattended = isinstance(core, Workforce)
        core.start()

    @property
    def is_alive(self) -> bool:
        """Whether it runs in this process, and has not begun to stop, for whatever reason."""
        return self._core.is_alive

    def wait(self) -> bool:
        """Waits for `stop`, Ctrl-C or SIGTERM, and returns whether it was a signal.

        Raises the error after which it could not go on.
        """
        self._core.is_unattended = False
        with stopping_on_signals() as stopped:
            self._join()
        for end in stopped:
            end.result()
        return bool(stopped)

    def stop(self, timeout: Duration | None = None) -> None:
        """Finishes what has begun, and gives the rest back. In a handler it returns at once.

        After `timeout`, or `stop_timeout`, it gives back the work of running handlers too.
        """
        self._core.stop(None if timeout is None else seconds_of(timeout))
        if not in_handler.get():
            runtime().block(self._core.join(), self._core.timeout)
            self._join()

    def _join(self) -> None:
        failure = self._core.ended.result()
        log.flush()
        if failure is not None:
            raise failure

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


class Worker(Running[Workforce], _Resizable):
    """A running worker. As a context manager it stops at the end of the block."""


_guards: set[asyncio.Task[None]] = set()


class AsyncRunning(Facade[S]):
    def __init__(self, core: S) -> None:
        super().__init__(core)
        core.is_unattended = isinstance(core, Workforce)
        core.start()
        self._guard = asyncio.create_task(self._stop_with_loop())
        _guards.add(self._guard)
        self._guard.add_done_callback(_guards.discard)

    async def _stop_with_loop(self) -> None:
        """`asyncio.run` cancels the tasks that are left. No handler can run after that."""
        try:
            await self._ended()
        except asyncio.CancelledError:
            _warn_if_unattended(self._core)
            self._core.stop(0)
            await self._ended()

    async def _ended(self) -> BaseException | None:
        return await asyncio.wrap_future(self._core.ended)

    @property
    def is_alive(self) -> bool:
        """Whether it runs in this process, and has not begun to stop, for whatever reason."""
        return self._core.is_alive

    async def wait(self) -> bool:
        """Waits for `stop`, Ctrl-C or SIGTERM, and returns whether it was a signal.

        Raises the error after which it could not go on.
        """
        self._core.is_unattended = False
        with stopping_on_signals() as stopped:
            await self._join()
        for end in stopped:
            await asyncio.wrap_future(end)
        return bool(stopped)

    async def stop(self, timeout: Duration | None = None) -> None:
        """Finishes what has begun, and gives the rest back. In a handler it returns at once.

        After `timeout`, or `stop_timeout`, it gives back the work of running handlers too.
        """
        self._core.stop(None if timeout is None else seconds_of(timeout))
        if not in_handler.get():
            await runtime().defer(self._core.join(), self._core.timeout)
            await self._join()

    async def _join(self) -> None:
        failure = await self._ended()
        await in_thread(log.flush)
        if failure is not None:
            raise failure

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()


class AsyncWorker(AsyncRunning[Workforce], _Resizable):
    """A running worker. As a context manager it stops at the end of the block."""
