"""What workers and consumers share: how they start and stop, and how their handlers run."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import math
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from time import monotonic
from typing import Any

from . import _django
from ._cluster import Cluster
from ._log import log
from ._records import Duration, seconds_of
from ._runtime import runtime, submit_to
from ._waiting import Event, Future

in_handler = contextvars.ContextVar("ayder_in_handler", default=False)
running_attempt: contextvars.ContextVar[Attempt] = contextvars.ContextVar("ayder_attempt")
"""That of a handler which is a plain function."""
# When the time of a stop is over, the last requests get this long.
GIVE_BACK_SECONDS = 2

Offload = Callable[[Callable[[], None]], None]
"""Has another thread call a function."""


class Unusable(Exception):
    """The handler cannot run at all, so no job or record is to blame. Its cause says why."""


class Attempt:
    """One run of a handler."""

    def __init__(self, aborted: threading.Event) -> None:
        self.aborted = aborted
        self.failure: asyncio.Future[BaseException | None] = runtime().loop.create_future()
        """What the handler has raised, or None when it has returned."""
        self.task: Future[Any] | None = None
        self.has_begun = False
        self.gone: asyncio.Future[None] = self.failure.get_loop().create_future()
        """Done when the handler has really ended, which can be long after `cut`."""
        self._cause: BaseException | None = None

    @contextmanager
    def blamed(self) -> Iterator[None]:
        """Shows the handler's span why the attempt was cut, however the handler has ended."""
        try:
            yield
        finally:
            if self._cause is not None:
                raise self._cause

    def end(self, failure: BaseException | None) -> None:
        self.gone.set_result(None)
        if not self.failure.done():
            self.failure.set_result(failure)

    def interrupt(self) -> None:
        """Asks the handler to end. A coroutine that is cancelled too early would never say so."""
        self.aborted.set()
        if self.task is not None and self.has_begun:
            self.task.cancel()

    def cut(self, failure: BaseException) -> bool:
        """Ends the attempt without waiting for the handler. False: that has ended already."""
        if self.failure.done():
            return False
        self.failure.set_result(failure)
        self._cause = failure
        self.aborted.set()
        if self.task is not None:
            self.task.cancel()
        return True


class Handler:
    """Runs the application's handler: a function in a thread, a coroutine on the loop `home`."""

    def __init__(
        self,
        function: Callable[..., object],
        home: asyncio.AbstractEventLoop | None,
        offload: Offload | None = None,
    ):
        self._function, self._home, self._offload = function, home, offload
        self._context = contextvars.copy_context()
        self._is_async = inspect.iscoroutinefunction(function)
        if not callable(function):
            raise TypeError(f"The handler must be a function, not {function!r}")
        if self._is_async and home is None:
            raise TypeError("An async handler needs AsyncAyder")

    def start(self, attempt: Attempt, span: AbstractContextManager[object], *args: object) -> None:
        owner = runtime()

        def end(failure: BaseException | None) -> None:
            owner.post(lambda: attempt.end(failure))

        def call() -> None:
            in_handler.set(True)
            running_attempt.set(attempt)
            try:
                with span, attempt.blamed(), _django.around_function():
                    self._finish(attempt, self._function(*args))
            except BaseException as failure:
                end(failure)
            else:
                end(None)

        async def await_it() -> None:
            in_handler.set(True)
            attempt.has_begun = True
            try:
                with span, attempt.blamed():
                    async with _django.around_coroutine():
                        await self._function(*args)  # type: ignore[misc]
            except asyncio.CancelledError as failure:
                # If the loop is ending, the service's stop comes first, and gives the work back.
                asyncio.get_running_loop().call_soon(end, failure)
            except BaseException as failure:
                end(failure)
            else:
                end(None)

        if self._home is not None and self._home.is_closed():
            attempt.end(_unusable(RuntimeError("The event loop of the handler is closed")))
        elif self._home is not None and self._is_async:
            attempt.task = self._context.copy().run(submit_to, self._home, await_it())
        else:
            attempt.has_begun = True
            (self._offload or owner.offload)(lambda: self._context.copy().run(call))

    def _finish(self, attempt: Attempt, result: object) -> None:
        """A function that returns a coroutine or a generator has not done its work yet."""
        if inspect.isawaitable(result) and self._home is not None:

            async def await_it() -> None:
                async with _django.around_coroutine():
                    await result

            attempt.task = submit_to(self._home, await_it())
            attempt.task.result()
        elif inspect.isawaitable(result):
            if inspect.iscoroutine(result):
                result.close()
            raise _unusable(TypeError("A handler that returns an awaitable needs AsyncAyder"))
        elif inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise _unusable(TypeError("A handler must not be a generator"))


def _unusable(cause: BaseException) -> Unusable:
    error = Unusable()
    error.__cause__ = cause
    return error


def fatal_of(failure: BaseException | None) -> BaseException | None:
    """The error with which a handler's failure stops its service, if it does."""
    if isinstance(failure, Unusable):
        return failure.__cause__
    return failure if isinstance(failure, SystemExit | KeyboardInterrupt) else None


class Service:
    """A worker or a consumer. Only `start`, `stop` and its properties are for other threads."""

    def __init__(self, name: str, cluster: Cluster, stop_timeout: Duration | None) -> None:
        self._name, self._cluster, self.timeout = name, cluster, cluster.timeout
        self._stop_seconds = None if stop_timeout is None else seconds_of(stop_timeout)
        self.grace = 0.0
        """For how long it still waits for handlers that it has given up. Only children have one."""
        self._stop_deadline = math.inf
        self._told = Event()
        """`_stopping` for the handlers."""
        self.is_unattended = False
        """Whether it is a worker that the program has neither waited for nor stopped."""
        self._stopping = asyncio.Event()
        self._failure: BaseException | None = None
        self._runtime = runtime()
        self._ended: Future[BaseException | None] = Future()
        # Whoever gives up waiting must not cancel it for the others.
        self._ended.set_running_or_notify_cancel()

    async def _run(self) -> None:
        raise NotImplementedError

    def _abandon(self) -> None:
        """Gives up the handlers that still run."""
        raise NotImplementedError

    def _wake(self) -> None:
        """Called when a stop is asked for."""

    def start(self) -> None:
        running.add(self)
        self._task = self._runtime.submit(self._live())

    async def _live(self) -> None:
        try:
            await self._run()
        except asyncio.CancelledError:
            log.warning("%s has stopped before a node answered", self._name)
        except Exception as error:
            self._fail(error)
        finally:
            running.discard(self)
            self._ended.set_result(self._failure)

    def _fail(self, error: BaseException, seconds: float | None = None) -> None:
        if self._failure is None:
            self._failure = error
            log.error("%s cannot go on, and stops: %r", self._name, error)
        self._stop(seconds)

    async def join(self) -> None:
        await asyncio.wrap_future(self._ended)

    @property
    def is_here(self) -> bool:
        return self._runtime.is_current

    @property
    def has_failed(self) -> bool:
        return self._failure is not None

    @property
    def is_alive(self) -> bool:
        return self.is_here and not (self._told.is_set() or self._ended.done())

    @property
    def ended(self) -> Future[BaseException | None]:
        """Has the error with which the service has stopped, or None."""
        if not self.is_here:
            raise RuntimeError(f"{self._name} runs in the parent process: start it after the fork")
        return self._ended

    def stop(self, seconds: float | None) -> None:
        self.is_unattended = False
        if not self.ended.done():
            self._runtime.loop.call_soon_threadsafe(self._stop, seconds)

    def _stop(self, seconds: float | None) -> None:
        seconds = self._stop_seconds if seconds is None else seconds
        self._stopping.set()
        self._told.set()
        self._wake()
        if seconds is None or seconds == math.inf:
            return
        # The grace lies within the time of a stop, unless that has none.
        notice = seconds - min(self.grace, seconds / 2) if seconds > 0 else 0
        end = seconds if seconds > 0 else self.grace
        self._stop_deadline = min(self._stop_deadline, monotonic() + end)
        if seconds <= 0:
            self._abandon()
        self._runtime.loop.call_later(notice, self._abandon)
        self._runtime.loop.call_later(end + GIVE_BACK_SECONDS, self._task.cancel)


class Workforce(Service):
    """A worker, of jobs or of tasks."""

    @property
    def concurrency(self) -> int:
        raise NotImplementedError

    def resize(self, concurrency: int) -> None:
        """Any thread may call it."""
        raise NotImplementedError


running: set[Service] = set()
