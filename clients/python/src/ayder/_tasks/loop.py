"""The event loop that a process's coroutines share, where the application runs none itself."""

from __future__ import annotations

import asyncio
import os
import threading

# By pid: a fork inherits the loop, but not its thread.
_loops: dict[int, asyncio.AbstractEventLoop] = {}


def has_shared_loop() -> bool:
    return os.getpid() in _loops


def shared_loop() -> asyncio.AbstractEventLoop:
    if (pid := os.getpid()) not in _loops:
        loop = asyncio.new_event_loop()
        if _loops.setdefault(pid, loop) is loop:
            # In the main thread, a coroutine that spins would hold up the end of a stop.
            threading.Thread(target=loop.run_forever, name="ayder-tasks", daemon=True).start()
        else:
            loop.close()
    return _loops[pid]
