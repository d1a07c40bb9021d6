"""Renews Django's database connections around a handler, as Django does around a request.

The package never imports Django: it looks whether the application has.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any

from ._log import log

_coroutines: set[object] = set()
_renewals: dict[asyncio.AbstractEventLoop, asyncio.Task[None]] = {}


def _is_in_use() -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return "django.db" in sys.modules and settings is not None and bool(settings.configured)


def _renew(is_shared: bool = False) -> None:
    """Closes the thread's broken or old connections. Its failure is not the handler's."""
    if not _is_in_use():
        return
    try:
        django: Any = sys.modules["django"]
        only = {"initialized_only": True} if django.VERSION >= (4, 1) else {}
        for connection in django.db.connections.all(**only):
            # A test case runs in a transaction, and another coroutine may have an open cursor.
            if not connection.in_atomic_block and (connection.errors_occurred or not is_shared):
                connection.close_if_unusable_or_obsolete()
    except Exception as error:
        log.warning("Django's connections cannot be renewed: %r", error)


@contextmanager
def around_function() -> Iterator[None]:
    _renew()
    try:
        yield
    finally:
        _renew()


def _leave_ended_call(asgiref: Any) -> None:
    """A service that began inside `async_to_sync` inherits that call's thread, and outlives it."""
    with suppress(AttributeError):
        if asgiref.AsyncToSync.executors.current._broken:
            del asgiref.AsyncToSync.executors.current
            asgiref.SyncToAsync.deadlock_context.set(False)


async def _renew_shared(asgiref: Any, is_shared: bool) -> None:
    try:
        await asgiref.sync_to_async(_renew)(is_shared)
    except Exception as error:
        log.warning("Django's connections cannot be renewed: %r", error)


@asynccontextmanager
async def around_coroutine() -> AsyncIterator[None]:
    """All coroutines share the connections of one thread, which is asgiref's.

    That thread works in order. So the renewal only gets in line, before the handler's queries.
    """
    _coroutines.add(own := object())
    try:
        if _is_in_use() and (asgiref := sys.modules.get("asgiref.sync")) is not None:
            _leave_ended_call(asgiref)
            if (loop := asyncio.get_running_loop()) not in _renewals:
                _renewals[loop] = loop.create_task(_renew_shared(asgiref, len(_coroutines) > 1))
                _renewals[loop].add_done_callback(lambda _: _renewals.pop(loop))
            await asyncio.sleep(0)
        yield
    finally:
        _coroutines.discard(own)
