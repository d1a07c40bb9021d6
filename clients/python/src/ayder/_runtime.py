"""The threads of the package.

All requests of a process run on one private event loop. So the rules are written once, as
coroutines, and leases are extended whatever the application's threads, greenlets or loop do.
Only a token function can hold it up, since all the application's code runs on its own side.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import os
import queue
import threading
from collections import defaultdict, deque
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from ._errors import AyderError, with_outcome
from ._green import (
    courier_of_threads,
    new_loop,
    own_courier,
    start_system_thread,
    start_thread,
    system_ident,
    system_lock,
    unpatched,
)
from ._waiting import Event, Future, Queue

T = TypeVar("T")

IDLE_SECONDS = 60
PARK_SECONDS = 5
PULSE_SECONDS = 0.5


class _Resolver(ThreadPoolExecutor):
    """Looks up names for the loop. Python's executor ends with the main thread, before `atexit`."""

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        # Not in a greenlet: leases need new connections while a handler does not yield.
        start = partial(start_system_thread, name="ayder-lookup")
        return _offloaded(partial(unpatched(function), *args, **kwargs), start)


class _Pulse:
    """Deadlines live on the loop, so whoever waits for it must notice if that has stopped."""

    def __init__(self, loop: asyncio.AbstractEventLoop, timeout: float) -> None:
        self._loop, self._timeout = loop, timeout
        self._missed = 0

    def check(self) -> None:
        """Counts beats, not time: a process that was suspended as a whole has missed only one."""
        self._missed = missed = self._missed + 1
        self._loop.call_soon_threadsafe(setattr, self, "_missed", 0)
        if (missed - 2) * PULSE_SECONDS >= self._timeout:
            error = AyderError("unreachable", "The client's own thread has stopped answering")
            raise with_outcome(error, True)


class _Threads:
    """Run the application's code. An executor's threads would hold up the exit."""

    def __init__(self) -> None:
        self._tasks: Queue[Callable[[], None]] = Queue()
        # A mark for each idle thread. Threads would queue up at a semaphore's lock.
        self._idle: deque[None] = deque()

    def run(self, task: Callable[[], None]) -> None:
        if not self._claim_idle():
            start_thread(self._serve, "ayder-handler")
        self._tasks.put(task)

    def _claim_idle(self) -> bool:
        try:
            self._idle.pop()
        except IndexError:
            return False
        return True

    def _serve(self) -> None:
        while True:
            try:
                self._tasks.get(timeout=IDLE_SECONDS)()
                self._idle.append(None)
            except queue.Empty:
                if self._claim_idle():
                    return


class Runtime:
    """The loop and the threads of one process."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.loop = new_loop()
        self.loop.set_default_executor(_Resolver())
        self.kept: set[object] = set()
        """What has sockets. A child must not free it: it shares the parent's epoll."""
        # After a late patch, handlers must be greenlets, although older threads are idle.
        self._threads: dict[object, _Threads] = defaultdict(_Threads)
        self._posted: deque[Callable[[], object]] = deque()
        self._is_woken = False
        start_system_thread(self.loop.run_forever, "ayder")

    @property
    def is_current(self) -> bool:
        """False in a child. Only the pid tells of a fork that runs no hooks, as uWSGI's."""
        return self is _current and self.pid == os.getpid()

    def park(self) -> Callable[[], None]:
        """Holds the loop between two steps, until the result is called.

        A child must not inherit half an import, or a lock. No other greenlet runs meanwhile.
        """
        parked, unparked = system_lock(), system_lock()
        parked.acquire()
        unparked.acquire()

        def wait() -> None:
            parked.release()
            unparked.acquire(timeout=PARK_SECONDS)

        self.loop.call_soon_threadsafe(wait)
        parked.acquire(timeout=PARK_SECONDS)
        return unparked.release

    def post(self, callback: Callable[[], object]) -> None:
        """Calls back on the loop. Posts share a wake-up, since each costs a switch of threads."""
        self._posted.append(callback)
        if not self._is_woken:
            self._is_woken = True
            try:
                self.loop.call_soon_threadsafe(self._take_posted)
            except BaseException:
                self._is_woken = False  # Such as a KeyboardInterrupt.
                raise

    def _take_posted(self) -> None:
        self._is_woken = False
        while self._posted:
            self.loop.call_soon(self._posted.popleft())

    def submit(self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        own_courier()  # The coroutine may start handlers.
        return submit_to(self.loop, coroutine)

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts a task, on the loop, and keeps it from the garbage collector."""
        task = self.loop.create_task(coroutine)
        self.kept.add(task)
        task.add_done_callback(self.kept.discard)
        return task

    def block(self, coroutine: Coroutine[Any, Any, T], timeout: float) -> T:
        """Runs a coroutine on the loop. Raises if the loop takes no step for `timeout`."""
        if asyncio._get_running_loop() is self.loop:
            coroutine.close()
            raise RuntimeError("A log handler must not call Ayder for the messages of asyncio")
        own_courier()  # The coroutine may call the token function.
        # A bare event: a concurrent future would add a condition and a chain of callbacks.
        ended, pulse = Event(), _Pulse(self.loop, timeout)
        begun: list[asyncio.Task[T]] = []

        def begin() -> None:
            begun.append(self.loop.create_task(coroutine))
            begun[0].add_done_callback(lambda _: ended.set())

        self.loop.call_soon_threadsafe(begin)
        try:
            while not ended.wait(PULSE_SECONDS):
                pulse.check()
        except BaseException:
            self.loop.call_soon_threadsafe(lambda: begun[0].cancel())
            raise
        if begun[0].cancelled():
            raise concurrent.futures.CancelledError
        return begun[0].result()

    async def defer(self, coroutine: Coroutine[Any, Any, T], timeout: float) -> T:
        """Like `block`, for another event loop."""
        future, pulse = asyncio.wrap_future(self.submit(coroutine)), _Pulse(self.loop, timeout)
        try:
            while not (await ends_within(future, PULSE_SECONDS)):
                pulse.check()
            return future.result()
        finally:
            future.cancel()

    def offload(self, task: Callable[[], None]) -> None:
        """Runs a task that may block, or never end."""
        self._threads[courier_of_threads()].run(task)


# By pid: a child may inherit a lock that is held.
_locks: dict[int, threading.Lock] = {}
_forks: dict[int, Callable[[], None]] = {}
_current: Runtime | None = None
_inherited: list[Runtime | None] = []


def runtime() -> Runtime:
    """The runtime of this process, which starts at the first call."""
    global _current
    if (known := _current) is not None and known.is_current:
        return known
    with _locks.setdefault(os.getpid(), system_lock()):
        if _current is None or not _current.is_current:
            _inherited.append(_current)
            _current = Runtime()
        return _current


def _before_fork() -> None:
    if _current is not None and _current.is_current:
        _forks[system_ident()] = _current.park()


def _after_fork_in_parent() -> None:
    if (unpark := _forks.pop(system_ident(), None)) is not None:
        unpark()


def _after_fork() -> None:
    global _current
    _inherited.append(_current)
    _current = None
    _locks.clear()
    _forks.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_before_fork, after_in_parent=_after_fork_in_parent, after_in_child=_after_fork
    )


def submit_to(loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
    """`asyncio.run_coroutine_threadsafe`, with a future that greenlets can share."""
    future: Future[T] = Future()

    def end(task: asyncio.Task[T]) -> None:
        if task.cancelled():
            future.cancel()
        elif future.set_running_or_notify_cancel():
            if (error := task.exception()) is None:
                future.set_result(task.result())
            else:
                future.set_exception(error)

    def begin() -> None:
        def cancel(_: object) -> None:
            if future.cancelled() and not loop.is_closed():
                loop.call_soon_threadsafe(task.cancel)

        task = loop.create_task(coroutine)
        task.add_done_callback(end)
        future.add_done_callback(cancel)

    loop.call_soon_threadsafe(begin)
    return future


async def in_thread(function: Callable[[], T]) -> T:
    """Calls a function of the application, which may block."""
    return await asyncio.wrap_future(_offloaded(function, runtime().offload))


def _offloaded(function: Callable[[], T], start: Callable[[Callable[[], None]], None]) -> Future[T]:
    future: Future[T] = Future()

    def call() -> None:
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(function())
            except Exception as error:
                future.set_exception(error)

    try:
        start(call)
    except RuntimeError:
        call()  # Some versions of Python start no thread after the main one has ended.
    return future


async def ends_within(future: asyncio.Future[Any], seconds: float) -> bool:
    """A cheaper `asyncio.wait` for one future, which it never cancels."""
    woken = (loop := future.get_loop()).create_future()

    def wake(_: object = None) -> None:
        if not woken.done():
            woken.set_result(None)

    timer = loop.call_later(seconds, wake)
    future.add_done_callback(wake)
    try:
        await woken
    finally:
        timer.cancel()
        future.remove_done_callback(wake)
    return future.done()


async def wait_for(event: asyncio.Event, seconds: float) -> bool:
    """Pauses until an event is set, for some time at most. Returns whether it is set."""
    with suppress(asyncio.TimeoutError):
        await asyncio.wait_for(event.wait(), seconds)
    return event.is_set()


async def unless_set(event: asyncio.Event, coroutine: Coroutine[Any, Any, T]) -> T | None:
    """Runs a coroutine, but cancels it and returns None when an event is set."""
    task, waiting = asyncio.create_task(coroutine), asyncio.create_task(event.wait())
    try:
        await asyncio.wait([task, waiting], return_when=asyncio.FIRST_COMPLETED)
        return task.result() if task.done() else None
    finally:
        task.cancel()
        waiting.cancel()
