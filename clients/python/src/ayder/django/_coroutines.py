"""Calls a task, and runs its coroutines on the one loop of the process."""

from __future__ import annotations

import asyncio
import os
from typing import Any

from asgiref.sync import SyncToAsync, async_to_sync, iscoroutinefunction

from .._green import own_courier
from .._runtime import submit_to
from .._service import running_attempt
from .._tasks.loop import shared_loop
from .._waiting import Future


def call_task(task: Any, /, *args: object, **kwargs: object) -> Any:
    # Among greenlets, a loop that keeps running would make Django refuse every query.
    if own_courier() is not None:
        return task.call(*args, **kwargs)
    if not (loop := shared_loop()).is_running():
        submit_to(loop, asyncio.sleep(0)).result()
    # So asgiref marks the thread of a view under ASGI. `async_to_sync` then uses that loop, and
    # queries come back to this thread and its connections.
    thread = SyncToAsync.threadlocal
    thread.main_event_loop, thread.main_event_loop_pid = loop, os.getpid()
    try:
        if iscoroutinefunction(task.func):
            return async_to_sync(_cancellable)(task, args, kwargs)
        return task.call(*args, **kwargs)
    finally:
        thread.main_event_loop = None


async def _cancellable(task: Any, args: Any, kwargs: Any) -> Any:
    """A coroutine's notice is its cancellation."""
    own = asyncio.current_task()
    assert own is not None
    notice: Future[None] = Future()
    notice.add_done_callback(lambda _: own.get_loop().call_soon_threadsafe(own.cancel))
    running_attempt.get().task = notice
    return await task.acall(*args, **kwargs)
