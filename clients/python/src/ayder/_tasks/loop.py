"""The event loop that a process's coroutines share, where the application runs none itself."""

from __future__ import annotations

import asyncio
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

# They start on demand. Python's default of a few would limit the worker's concurrency.
THREADS_MAX = 1000

# By pid: a fork inherits the loop, but not its thread.
_loops: dict[int, asyncio.AbstractEventLoop] = {}


def has_shared_loop() -> bool:
    return os.getpid() in _loops


def _keep_running(loop: asyncio.AbstractEventLoop) -> None:
    """A coroutine that exits or stops the loop must not stall all others."""
    while True:
        with suppress(SystemExit, KeyboardInterrupt):
            loop.run_forever()


def shared_loop() -> asyncio.AbstractEventLoop:
    if (pid := os.getpid()) not in _loops:
        loop = asyncio.new_event_loop()
        loop.set_default_executor(ThreadPoolExecutor(THREADS_MAX))
        if _loops.setdefault(pid, loop) is loop:
            # In the main thread, a coroutine that spins would hold up the end of a stop.
            threading.Thread(
                target=_keep_running, args=[loop], name="ayder-tasks", daemon=True
            ).start()
        else:
            loop.close()
    return _loops[pid]
