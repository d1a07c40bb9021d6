"""Runs statements through the application's driver or ORM, which is known by its shape."""

from __future__ import annotations

import inspect
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from typing import Any, TypeAlias

Values: TypeAlias = Sequence[str | None]
Rows: TypeAlias = list[tuple[Any, ...]]


def _tuples(rows: Sequence[Any]) -> Rows:
    """The application may have chosen dicts as its rows."""
    return [tuple(row.values() if isinstance(row, Mapping) else row) for row in rows]


def _numbered(text: str, values: Values) -> str:
    return text % tuple(f"${at + 1}" for at in range(len(values)))


def _cursor(db: Any, text: str, values: Values) -> Rows:
    db.execute(text, tuple(values))
    return _tuples(db.fetchall()) if db.description else []


def _connection(db: Any, text: str, values: Values) -> Rows:
    with closing(db.cursor()) as cursor:
        return execute(cursor, text, values)


def _sqlalchemy(db: Any, text: str, values: Values) -> Rows:
    """SQLAlchemy begins with its first statement, so the driver beneath it would commit at once."""
    if db.dialect.paramstyle == "numeric_dollar":
        text = _numbered(text, values)
    db.exec_driver_sql(text, tuple(values))
    return []


async def _async_sqlalchemy(db: Any, text: str, values: Values) -> Rows:
    await db.run_sync(_sqlalchemy, text, values)
    return []


async def _asyncpg(db: Any, text: str, values: Values) -> Rows:
    return _tuples(await db.fetch(_numbered(text, values), *values))


async def _async_psycopg(db: Any, text: str, values: Values) -> Rows:
    cursor = await db.execute(text, tuple(values))
    return _tuples(await cursor.fetchall()) if cursor.description else []


# By the method that an object is known by. The first that fits is used.
BLOCKING = {"cursor": _connection, "fetchall": _cursor, "exec_driver_sql": _sqlalchemy}
ASYNC = {
    "fetchrow": _asyncpg,
    "cursor": _async_psycopg,
    "fetchall": _async_psycopg,
    "exec_driver_sql": _async_sqlalchemy,
}


def _has(db: object, method: str) -> bool:
    return callable(getattr(db, method, None))


def _is_async(db: object) -> bool:
    """asyncpg's pool and SQLModel wrap their coroutines in plain functions."""
    run = inspect.unwrap(getattr(db, "execute", None) or object)
    return _has(type(db), "fetchrow") or inspect.iscoroutinefunction(run)


def has_unflushed(db: Any) -> bool:
    """Whether `db` is a session of SQLAlchemy whose updates have not taken their locks yet."""
    return _has(type(db), "get_bind") and bool(db.dirty or db.deleted)


def connection_of(db: Any) -> object:
    """The connection of a session of SQLAlchemy, or else `db`."""
    return db.connection() if _has(type(db), "get_bind") and not _is_async(db) else db


async def async_connection_of(db: Any) -> object:
    """The connection of an async session of SQLAlchemy, or else `db`."""
    return await db.connection() if _has(type(db), "get_bind") and _is_async(db) else db


def execute(db: object, text: str, values: Values) -> Rows:
    """Runs a statement through a blocking connection or cursor."""
    if _is_async(db):
        raise TypeError("An async connection needs AsyncAyder")
    for method, run in BLOCKING.items():
        if _has(db, method):
            return run(db, text, values)
    raise TypeError(f"The outbox needs a session, connection or cursor, not {type(db).__name__}")


async def execute_async(db: object, text: str, values: Values) -> Rows:
    """Runs a statement through an async connection or cursor."""
    for method, run in ASYNC.items():
        if _has(db, method) and _is_async(db):
            return await run(db, text, values)
    raise TypeError(f"AsyncAyder needs an async session or connection, not {type(db).__name__}")


def lacks_transaction(db: Any) -> bool:
    """Whether the driver beneath `db` shows no transaction. Its next statement may begin one."""
    with suppress(Exception):
        if _has(db, "ensure_connection") and db.connection is None:
            return True  # Django connects with the first statement.
        db = getattr(db, "sync_connection", db)
        if not hasattr(db, "driver_connection"):
            db = getattr(db, "connection", db)
        db = getattr(db, "driver_connection", db)
        if _has(type(db), "fetchrow"):
            return _has(db, "acquire") or not db.is_in_transaction()
        return bool(db.info.transaction_status == 0 and getattr(db, "autocommit", True))
    return False
