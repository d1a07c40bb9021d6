"""Logs from a thread of its own: a log handler may be slow, raise, or call the client."""

from __future__ import annotations

import atexit
import logging
import os
from collections.abc import Callable
from contextlib import suppress

from ._green import start_thread, system_lock
from ._waiting import Event, Queue

# Beyond this, a log handler is too slow, and messages are dropped.
WAITING_MAX = 10_000
STUCK_SECONDS = 10

_logger = logging.getLogger("ayder")


class Log:
    """The messages that wait for the logger `ayder`."""

    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self._waiting: Queue[logging.LogRecord | Callable[[], object]] = Queue()
        self._served = self._dropped = 0
        self._unstarted = system_lock()
        self._pid = os.getpid()

    def warning(self, text: str, *args: object) -> None:
        self._add(logging.WARNING, text, args, None)

    def error(self, text: str, *args: object, exc_info: BaseException | None = None) -> None:
        self._add(logging.ERROR, text, args, exc_info)

    def _add(
        self, level: int, text: str, args: tuple[object, ...], error: BaseException | None
    ) -> None:
        info = None if error is None else (type(error), error, error.__traceback__)
        self.put(_logger.makeRecord("ayder", level, "", 0, text, args, info))

    def put(self, item: logging.LogRecord | Callable[[], object]) -> None:
        """Adds a message, or a callback of the application, which is as little to be trusted."""
        if self._pid != os.getpid():
            self._reset()
        if self._waiting.qsize() >= WAITING_MAX:
            self._dropped += 1
            return
        self._waiting.put(item)
        # No thread starts while the interpreter ends.
        with suppress(RuntimeError):
            if self._unstarted.acquire(blocking=False):
                start_thread(self._serve, "ayder-log")

    def _serve(self) -> None:
        waiting = self._waiting
        while item := waiting.get():
            with suppress(Exception):
                if dropped := self._dropped:
                    self._dropped -= dropped
                    _logger.warning("%d messages were dropped: logging is too slow", dropped)
                if callable(item):
                    item()
                elif _logger.isEnabledFor(item.levelno):
                    _logger.handle(item)
            self._served += 1

    def flush(self) -> None:
        """Waits for the messages so far, unless a log handler is stuck. An exit would lose them."""
        if self._unstarted.locked() and self._pid == os.getpid():
            self._waiting.put((reached := Event()).set)
            served = -1
            while served != self._served:
                served = self._served
                if reached.wait(STUCK_SECONDS):
                    return


log = Log()
atexit.register(log.flush)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=log._reset)
