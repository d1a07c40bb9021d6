"""The application's side of a worker's process: its tasks, its event loop, and its end."""

from __future__ import annotations

import inspect
import os
import sys
import threading
import traceback
from collections.abc import Awaitable
from contextlib import suppress

from .. import _django
from .._green import own_courier
from .._runtime import submit_to
from .._tasks.api import AsyncTask, AsyncTasks, Task, Tasks
from .._tasks.loop import has_shared_loop, shared_loop
from .._tasks.run import finish
from .._tasks.space import Resolve

SHUTDOWN_SECONDS = 5
EXIT_SECONDS = 2


class Application:
    def __init__(
        self, tasks: Tasks | AsyncTasks, resolve: Resolve | None = None, shutdown: object = None
    ) -> None:
        self.space, self.resolve = tasks._space, resolve
        self.shutdown = shutdown
        self.home = shared_loop() if isinstance(tasks, AsyncTasks) else None


def awaited(value: object) -> object:
    """Waits for an awaitable on the loop of the tasks, which may go on using what it opens."""

    async def wait(awaitable: Awaitable[object]) -> object:
        try:
            async with _django.around_coroutine():
                return await awaitable
        except SystemExit as end:
            # It would end the loop, and nobody would get an answer.
            raise RuntimeError(f"The application has called sys.exit({end.code!r})") from end

    # Among greenlets, a loop that keeps running would be in the way of every `asyncio.run`.
    if not inspect.isawaitable(value) or (own_courier() is not None and not has_shared_loop()):
        return finish(value)
    return submit_to(shared_loop(), wait(value)).result()


def call_hook(hook: object) -> None:
    """Calls a module's `startup` or `shutdown`. A task may well have such a name."""
    if callable(hook) and not isinstance(hook, Task | AsyncTask):
        awaited(hook())


def shut_down(applications: list[Application]) -> None:
    def call_all() -> None:
        for hook in {id(it.shutdown): it.shutdown for it in applications}.values():
            try:
                call_hook(hook)
            except Exception:
                traceback.print_exc()

    thread = threading.Thread(target=call_all, daemon=True)
    thread.start()
    thread.join(SHUTDOWN_SECONDS)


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
