"""Creates the table of an outbox, and writes its rows."""

from __future__ import annotations

import inspect
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Generic, TypedDict, TypeVar

from .._client import Client
from .._cluster import segment_of
from .._records import Duration, Encoder, Key, bytes_of, dumps, ms_of
from .adapters import (
    Values,
    async_connection_of,
    connection_of,
    execute,
    execute_async,
    has_unflushed,
    lacks_transaction,
)
from .batches import checked_headers
from .connections import Awaited, Threaded
from .relay import OnError, Relaying

if TYPE_CHECKING:
    from typing_extensions import Unpack

R = TypeVar("R")

# A table further along the search path counts only for a role that cannot create its own.
# Without the lock, one of two concurrent calls could fail in spite of `IF NOT EXISTS`.
CREATE = """DO $$ BEGIN
  IF to_regclass(CASE WHEN has_schema_privilege(current_schema(), 'CREATE')
    THEN quote_ident(current_schema()) || '.' ELSE '' END || 'ayder_outbox') IS NOT NULL
  THEN RETURN; END IF;
  PERFORM pg_advisory_xact_lock(hashtext('ayder_outbox create'));
  CREATE TABLE IF NOT EXISTS ayder_outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    uuid uuid NOT NULL DEFAULT (
      lpad(to_hex((extract(epoch FROM clock_timestamp()) * 1000)::bigint), 12, '0')
      || '7' || substr(gen_random_uuid()::text, 16))::uuid,
    topic text NOT NULL, key text, headers text NOT NULL, value text NOT NULL);
END $$"""
# Delays that the node surely reads. A time in seconds is none.
# The largest safe integer means never.
DELAY_FORMS = {
    "delay-ms": "(-?[0-9]{1,15}|9007199254740991)?",
    "not-before-ms": "(-?[0-9]{1,7}|[1-9]([0-9]{10,12}|[0-9]{14})|9007199254740991)?",
}
# With a delay, the headers end inside the string of `not-before-ms`.
# Parameters are texts, which all drivers send alike.
INSERT = """INSERT INTO ayder_outbox (topic, key, value, headers) VALUES (%s, %s, %s, %s::text ||
  coalesce((ceil(extract(epoch FROM clock_timestamp()) * 1000)::bigint + %s::text::bigint)::text
    || '"}', ''))"""
# SQLAlchemy over asyncpg, and a `with` block of psycopg 2, begin only with a statement.
PROBE = "SELECT 1"


class OutboxOptions(TypedDict, total=False):
    """What a row can hold besides its value."""

    key: Key | None
    headers: Mapping[str, str] | None
    delay: Duration | None


class _Table(Generic[R]):
    def __init__(self, client: Client, start: Callable[[Relaying], R]) -> None:
        self._client, self._start = client, start

    def _warn_if_early(self, db: object, options: OutboxOptions) -> None:
        """A flush here would erase the changes that the application's hooks look for."""
        if options.get("key") is not None and has_unflushed(db):
            self._client._core.warn(
                "A row of the outbox was written before its session's changes, so jobs of one key "
                "can swap: call flush() first. In the hook after_flush, pass session.connection()"
            )

    def _row(self, topic: str, value: object, options: OutboxOptions) -> Values:
        """The values of INSERT. They are checked here: a failed statement aborts a transaction."""
        if unknown := options.keys() - OutboxOptions.__annotations__.keys():
            raise TypeError(f"An outbox row has key, headers and delay, not {min(unknown)}")
        if not isinstance(topic, str):
            raise TypeError(f"The topic must be a string, not {topic!r}")
        segment_of(topic)
        key, delay = options.get("key"), ms_of(options.get("delay"))
        row = [
            _text_of("topic", topic),
            None if key is None else _text_of("key", key),
            _text_of("value", value, self._client._core.encoder),
        ]
        headers = checked_headers(options.get("headers") or {})
        if "traceparent" not in headers and (trace := self._client._tracing.headers()):
            headers.pop("tracestate", None)
            headers |= trace
        for name, form in DELAY_FORMS.items():
            if not re.fullmatch(form, headers.get(name, "")):
                raise ValueError(f"The header {name} must be a whole number of milliseconds")
        if delay is None:
            return [*row, dumps(headers).decode(), None]
        if delay > 1e14:
            raise ValueError("The delay must be at most 1e11 seconds")
        if headers.pop("not-before-ms", None):
            raise ValueError("Give either delay or the header not-before-ms")
        return [*row, dumps(headers | {"not-before-ms": ""}).decode()[:-2], str(delay)]


class Outbox(_Table[R]):
    """The table `ayder_outbox`. `db` is of psycopg 2 or 3, Django or SQLAlchemy."""

    def create(self, db: object) -> None:
        """Creates the table, unless it exists. It does not commit."""
        execute(connection_of(db), CREATE, ())

    def produce(
        self, db: object, topic: str, value: object, **options: Unpack[OutboxOptions]
    ) -> None:
        """Writes a row in the transaction of `db`, and calls no node. Key and value are text."""
        with self._client._tracing.sending(topic, 1):
            self._warn_if_early(db, options)
            row, db = self._row(topic, value, options), connection_of(db)
            if lacks_transaction(db):
                execute(db, PROBE, ())
                _check_transaction(db)
            execute(db, INSERT, row)

    def relay(self, connect: Callable[[], object], *, on_error: OnError | None = None) -> R:
        """Starts to move committed rows to their topics, each once. Several relays take turns.

        `connect` opens a connection for the relay alone, and is called again after a failure.
        """
        if inspect.iscoroutinefunction(connect):
            raise TypeError("An async connect needs AsyncAyder")
        return self._start(Relaying(self._client, Threaded(connect), on_error))


class AsyncOutbox(_Table[R]):
    """The table `ayder_outbox`. `db` is an async object of psycopg, asyncpg or SQLAlchemy."""

    async def create(self, db: object) -> None:
        """Creates the table, unless it exists. It does not commit."""
        await execute_async(await async_connection_of(db), CREATE, ())

    async def produce(
        self, db: object, topic: str, value: object, **options: Unpack[OutboxOptions]
    ) -> None:
        """Writes a row in the transaction of `db`, and calls no node. Key and value are text."""
        with self._client._tracing.sending(topic, 1):
            self._warn_if_early(db, options)
            row, db = self._row(topic, value, options), await async_connection_of(db)
            if lacks_transaction(db):
                await execute_async(db, PROBE, ())
                _check_transaction(db)
            await execute_async(db, INSERT, row)

    def relay(
        self, connect: Callable[[], Awaitable[object]], *, on_error: OnError | None = None
    ) -> R:
        """Starts to move committed rows to their topics, each once. Several relays take turns.

        `connect` opens a connection for the relay alone, and is called again after a failure.
        """
        return self._start(Relaying(self._client, Awaited(connect), on_error))


def _check_transaction(db: object) -> None:
    if lacks_transaction(db):
        raise TypeError(
            "The outbox needs the object that has the transaction, or no rollback would undo its "
            "row. Without a transaction, use ayder.produce"
        )


def _text_of(name: str, value: object, encoder: Encoder = dumps) -> str:
    with suppress(UnicodeDecodeError):
        if "\0" not in (text := bytes_of(value, encoder).decode()):
            return text
    raise TypeError(f"The {name} of an outbox row must be UTF-8 without NUL: encode it first")
