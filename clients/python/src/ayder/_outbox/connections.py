"""The connection of a relay, which is opened again after a failure."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .._runtime import runtime, submit_to
from .._tracing import untraced
from .._waiting import Future, Queue
from .adapters import Rows, Values, execute, execute_async


def _checked_connect(connect: Callable[[], Any]) -> Callable[[], Any]:
    if not callable(connect):
        raise TypeError("A relay needs a function that opens a connection")
    return connect


def _of_driver(db: object) -> Any:
    if hasattr(type(db), "exec_driver_sql") or hasattr(type(db), "get_bind"):
        raise TypeError("A relay needs a connection of the driver itself, not of SQLAlchemy")
    return db


class Threaded:
    """A relay's blocking connection. It stays in one thread, as Django demands."""

    def __init__(self, connect: Callable[[], object]) -> None:
        self._connect = _checked_connect(connect)
        self._calls: Queue[tuple[str, Values, Future[Rows]]] | None = None

    def query(self, text: str, values: Values) -> Future[Rows]:
        if self._calls is None:
            self._calls = Queue()
            runtime().offload(partial(self._serve, self._calls))
        future: Future[Rows] = Future()
        future.set_running_or_notify_cancel()
        self._calls.put((text, values, future))
        return future

    def close(self) -> Future[Rows]:
        closed, self._calls = self.query("", ()), None
        return closed

    def _serve(self, calls: Queue[tuple[str, Values, Future[Rows]]]) -> None:
        db: Any = None
        while (call := calls.get())[0]:
            text, values, future = call
            try:
                with untraced():
                    if db is None:
                        db = _of_driver(self._connect())
                        db.autocommit = True
                    future.set_result(execute(db, text, values))
            except Exception as error:
                future.set_exception(error)
        with suppress(Exception):
            db.close()
        call[2].set_result([])


class Awaited:
    """A relay's async connection. It stays on the application's loop."""

    def __init__(self, connect: Callable[[], Awaitable[object]]) -> None:
        self._connect, self._home = _checked_connect(connect), asyncio.get_running_loop()
        self._db: Any = None

    def query(self, text: str, values: Values) -> Future[Rows]:
        return submit_to(self._home, self._query(text, values))

    def close(self) -> Future[Rows]:
        return submit_to(self._home, self._close())

    async def _query(self, text: str, values: Values) -> Rows:
        with untraced():
            if self._db is None:
                self._db = _of_driver(await self._connect())
                if hasattr(self._db, "set_autocommit"):
                    await self._db.set_autocommit(True)
            return await execute_async(self._db, text, values)

    async def _close(self) -> Rows:
        db, self._db = self._db, None
        if db is not None:
            await db.close()
        return []
