"""Events, queues and futures that threads and greenlets can share. A wait blocks only its caller.

Python's own will not do: patched, they are safe only within one thread, and unpatched, they stop
all greenlets. These decide at each wait, so it does not matter when the patches come.
"""

from __future__ import annotations

import concurrent.futures
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import Empty
from time import monotonic
from typing import TYPE_CHECKING, Generic, TypeVar

from ._green import own_courier, system_lock, system_rlock

T = TypeVar("T")


class _Sleepers(deque[Callable[[], None]]):
    """How to wake each caller that waits. It takes no lock, so a signal's handler may use it."""

    def sleep(self, is_over: Callable[[], object], seconds: float | None) -> None:
        wake: Callable[[], None]
        if courier := own_courier():
            lock = courier.new_semaphore(0)
            wake = partial(courier.call, lock.release)
        else:
            lock = system_lock()
            lock.acquire()
            wake = lock.release
        self.append(wake)
        is_woken = False
        try:
            # Only now, or a change between the check and the entry would wake nobody.
            if not is_over():
                is_woken = (
                    lock.acquire() if seconds is None else lock.acquire(True, max(seconds, 0))
                )
        finally:
            if not is_woken:
                with suppress(ValueError):
                    self.remove(wake)

    def wake_one(self) -> None:
        try:
            wake = self.pop()
        except IndexError:
            return
        wake()


class _Event:
    """Like `threading.Event`. It must not inherit from that class, which a patch replaces."""

    def __init__(self) -> None:
        self._flag = False
        self._sleepers = _Sleepers()

    @property  # type: ignore[misc]
    def __class__(self) -> type[threading.Event]:  # type: ignore[override]
        """Keeps `isinstance(job.aborted, threading.Event)` true."""
        return threading.Event

    def is_set(self) -> bool:
        return self._flag

    def set(self) -> None:
        self._flag = True
        while self._sleepers:
            self._sleepers.wake_one()

    def clear(self) -> None:
        self._flag = False

    def wait(self, timeout: float | None = None) -> bool:
        if not self._flag:
            self._sleepers.sleep(self.is_set, timeout)
        return self._flag


if TYPE_CHECKING:
    Event = threading.Event
else:
    Event = _Event


class Queue(Generic[T]):
    def __init__(self) -> None:
        self._items: deque[T] = deque()
        self._sleepers = _Sleepers()

    def qsize(self) -> int:
        return len(self._items)

    def put(self, item: T) -> None:
        self._items.append(item)
        if self._sleepers:
            self._sleepers.wake_one()

    def get(self, timeout: float | None = None) -> T:
        """Raises `queue.Empty` after the timeout."""
        end = None if timeout is None else monotonic() + timeout
        while True:
            try:
                item = self._items.popleft()
                break
            except IndexError:
                if end is not None and monotonic() >= end:
                    raise Empty from None
            self._sleepers.sleep(self.qsize, end and end - monotonic())
        # This caller may have used up the wake-up of another item.
        if self._items and self._sleepers:
            self._sleepers.wake_one()
        return item


class _Completion:
    """What a future needs of a condition, which it notifies once."""

    def __init__(self) -> None:
        # Only its methods: a late patch of eventlet replaces each RLock that it finds.
        lock = system_rlock()
        self.acquire, self.release = lock.acquire, lock.release
        self._done = Event()
        self.notify_all = self._done.set

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()

    def wait(self, timeout: float | None = None) -> None:
        self.release()
        try:
            self._done.wait(timeout)
        finally:
            self.acquire()


class Future(concurrent.futures.Future[T]):
    """Not for `concurrent.futures.wait`, which brings Python's own event."""

    def __init__(self) -> None:
        super().__init__()
        self._condition = _Completion()  # type: ignore[assignment]
