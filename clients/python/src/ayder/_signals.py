"""Makes Ctrl-C and SIGTERM stop all workers and consumers, for as long as one is waited for."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic
from types import FrameType
from typing import Any

from ._green import is_main_program
from ._service import running
from ._waiting import Future

Ends = list[Future[BaseException | None]]

_former: dict[int, Any] = {}
_waits: dict[object, Ends] = {}
_pid = os.getpid()
# The time limits of the stops that the next signals ask for, if more than one does.
_limits: list[float | None] = []
# A wrapper may pass on a signal that its whole process group has got. That is no second one.
ECHO_SECONDS = 0.25
_echoes_until: dict[int, float] = {}


@contextmanager
def stopping_on_signals(second_hurries: bool = False) -> Iterator[Ends]:
    """Yields a list that gets the ends of the services that a signal has stopped.

    Only the main thread can take signals. A second one does what it did before, or with
    `second_hurries` gives back the work of running handlers.
    """
    wait = object()
    ends: Ends = []
    if not is_main_program():
        yield ends
        return
    if _pid != os.getpid():
        _after_fork()
    for number in () if _former else (signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(number) is not None:
            _former[number] = signal.signal(number, _stop)
    if second_hurries:
        _limits[:] = None, 0
    _waits[wait] = ends
    try:
        yield ends
    finally:
        _waits.pop(wait, None)
        if not _waits:
            _restore()


@contextmanager
def keeping_handlers() -> Iterator[None]:
    """Undoes what a framework's start sets: it would close services under running tasks."""
    before = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    yield
    for number, handler in before.items():
        if handler is not None:
            signal.signal(number, handler)


def _stop(number: int, frame: FrameType | None) -> None:
    if _pid != os.getpid():
        _after_fork()
        return signal.raise_signal(number)
    if _limits and monotonic() < _echoes_until.get(number, 0):
        return None
    _echoes_until[number] = monotonic() + ECHO_SECONDS
    limit = _limits.pop(0) if _limits else None
    # The application's handler has had the first signal, and could exit before the jobs are back.
    own = _former.get(number) if limit is None else None
    if not _limits:
        _restore()
    # The signal itself counts as an end, since it may come while no service runs.
    came: Future[BaseException | None] = Future()
    came.set_result(None)
    for ends in _waits.values():
        ends.append(came)
    for service in list(running):
        service.stop(limit)
        for ends in _waits.values():
            ends.append(service.ended)
    # Python's and asyncio's own handlers of Ctrl-C would abort the jobs that have begun.
    origin = getattr(getattr(own, "func", None), "__module__", None)
    if callable(own) and own is not signal.default_int_handler and origin != "asyncio.runners":
        own(number, frame)


def _restore() -> None:
    _limits.clear()
    _echoes_until.clear()
    while _former:
        number, former = _former.popitem()
        # A handler that the application has set meanwhile stays.
        if signal.getsignal(number) is _stop:
            signal.signal(number, former)


def _after_fork() -> None:
    """A child, as of `multiprocessing`, has no services, and must end at its first SIGTERM."""
    global _pid
    _pid = os.getpid()
    running.difference_update([one for one in list(running) if not one.is_here])
    _waits.clear()
    _restore()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
