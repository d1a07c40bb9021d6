"""The application's side of a worker's process: its tasks, its event loop, and its end."""

from __future__ import annotations

import asyncio
import inspect
import os
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress

from .._tasks.api import AsyncTask, AsyncTasks, Task, Tasks
from .._tasks.run import finish
from .._tasks.space import Resolve

SHUTDOWN_SECONDS = 5
EXIT_SECONDS = 2


class Application:
    def __init__(
        self, tasks: Tasks | AsyncTasks, resolve: Resolve | None = None, shutdown: object = None
    ) -> None:
        self.space, self.resolve = tasks._space, resolve
        # A task may well be named shutdown.
        self._shutdown = None if isinstance(shutdown, Task | AsyncTask) else shutdown
        self.home = asyncio.new_event_loop() if isinstance(tasks, AsyncTasks) else None
        if self.home is not None:
            # In the main thread, a coroutine that spins would hold up the end of a stop.
            threading.Thread(target=self.home.run_forever, name="ayder-tasks", daemon=True).start()

    def shut_down(self) -> None:
        if callable(self._shutdown):
            thread = threading.Thread(target=self._call, args=[self._shutdown], daemon=True)
            thread.start()
            thread.join(SHUTDOWN_SECONDS)

    def _call(self, function: Callable[[], object]) -> None:
        try:
            if inspect.iscoroutine(result := function()) and self.home is not None:
                asyncio.run_coroutine_threadsafe(result, self.home).result()
            else:
                finish(result)
        except Exception:
            traceback.print_exc()


def flush_output() -> None:
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError, ValueError):
            stream.flush()


def limit_exit(code: int) -> None:
    """Python's exit waits for the application's threads, which may never end."""
    flush_output()
    timer = threading.Timer(EXIT_SECONDS, os._exit, [code])
    timer.daemon = True
    timer.start()
