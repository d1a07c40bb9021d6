"""Sends records with a commit of PostgreSQL.

The application writes them into a table, and a relay moves them to their topics. The driver is the
application's own, and is known by its shape. The JavaScript client shares the table and the lock.
"""

from __future__ import annotations

import asyncio
import inspect
import json
import math
import queue
from collections.abc import Awaitable, Callable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import closing, suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, TypeAlias, TypedDict, TypeVar

from ._client import Client
from ._cluster import segment_of
from ._errors import AyderError, is_transient, reason_of
from ._log import log
from ._producer import Pending
from ._records import Duration, Encoder, Key, Produced, Record, bytes_of, dumps, ms_of
from ._runtime import runtime, unless_set, wait_for
from ._service import Service
from ._tracing import untraced

if TYPE_CHECKING:
    from typing_extensions import Unpack

R = TypeVar("R")
Values: TypeAlias = Sequence[str | None]
Rows: TypeAlias = list[tuple[Any, ...]]
OnError: TypeAlias = Callable[[Exception], object]

POLL_SECONDS = 0.1
# The pauses after a failure that may pass, and after a refusal.
RETRY_SECONDS = 1
REFUSED_SECONDS = 5
CLOSE_SECONDS = 1

# Without the lock, one of two concurrent calls could fail in spite of IF NOT EXISTS.
CREATE = """DO $$ BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('ayder_outbox create'));
  CREATE TABLE IF NOT EXISTS ayder_outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    uuid uuid NOT NULL DEFAULT gen_random_uuid(),
    topic text NOT NULL, key text, headers text NOT NULL, value text NOT NULL);
END $$"""
# With a delay, the headers end inside the string of `not-before-ms`.
# Parameters are texts, which all drivers send alike.
INSERT = """INSERT INTO ayder_outbox (topic, key, value, headers) VALUES (%s, %s, %s, %s::text ||
  coalesce((ceil(extract(epoch FROM clock_timestamp()) * 1000)::bigint + %s::text::bigint)::text
    || '"}', ''))"""
NOT_HELD = "FROM ayder_outbox WHERE topic NOT IN (SELECT json_array_elements_text(%s::text::json))"
# With a stricter isolation, a relay could read rows that the lock's previous holder has deleted.
BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
# The time limit frees the lock of a relay whose machine has vanished.
LOCK = """SELECT 1, set_config('idle_in_transaction_session_timeout', %s, true)
  WHERE pg_try_advisory_xact_lock(hashtext('ayder_outbox'))"""
# At most 500 rows, and no further row after 4 MiB.
TAKE = f"""SELECT id::text, uuid::text, topic, key, headers, value FROM (
  SELECT *, sum(octet_length(value)) OVER (ORDER BY id) - octet_length(value) AS before
  FROM (SELECT * {NOT_HELD} ORDER BY id LIMIT 500) oldest) sized
  WHERE before < 4194304 ORDER BY sized.id"""
DELETE = "DELETE FROM ayder_outbox WHERE id = ANY(string_to_array(%s, ',')::bigint[])"


class OutboxOptions(TypedDict, total=False):
    """What a row can hold besides its value."""

    key: Key | None
    headers: Mapping[str, str] | None
    delay: Duration | None


class _Table(Generic[R]):
    def __init__(self, client: Client, start: Callable[[Relaying], R]) -> None:
        self._client, self._start = client, start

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
        headers = _checked_headers(options.get("headers") or {})
        if "traceparent" not in headers and (trace := self._client._tracing.headers()):
            headers.pop("tracestate", None)
            headers |= trace
        if delay is None:
            return [*row, dumps(headers).decode(), None]
        if delay > 1e15:
            raise ValueError("The delay must be at most 1e12 seconds")
        headers.pop("not-before-ms", None)
        return [*row, dumps(headers | {"not-before-ms": ""}).decode()[:-2], str(delay)]


class Outbox(_Table[R]):
    """The table `ayder_outbox`. `db` is a connection or a cursor of psycopg 2 or 3, or Django."""

    def create(self, db: object) -> None:
        """Creates the table, unless it exists. It does not commit."""
        _query(db, CREATE, ())

    def produce(
        self, db: object, topic: str, value: object, **options: Unpack[OutboxOptions]
    ) -> None:
        """Writes a row in the transaction of `db`, and calls no node. Key and value are text."""
        with self._client._tracing.sending(topic, 1):
            _query(db, INSERT, self._row(topic, value, options))

    def relay(self, connect: Callable[[], object], *, on_error: OnError | None = None) -> R:
        """Starts to move committed rows to their topics, each once. Several relays take turns.

        `connect` opens a connection for the relay alone, and is called again after a failure.
        """
        if inspect.iscoroutinefunction(connect):
            raise TypeError("An async connect needs AsyncAyder")
        return self._start(Relaying(self._client, _Threaded(connect), on_error))


class AsyncOutbox(_Table[R]):
    """The table `ayder_outbox`. `db` is psycopg's async connection or cursor, or asyncpg's."""

    async def create(self, db: object) -> None:
        """Creates the table, unless it exists. It does not commit."""
        await _query_async(db, CREATE, ())

    async def produce(
        self, db: object, topic: str, value: object, **options: Unpack[OutboxOptions]
    ) -> None:
        """Writes a row in the transaction of `db`, and calls no node. Key and value are text."""
        with self._client._tracing.sending(topic, 1):
            await _query_async(db, INSERT, self._row(topic, value, options))

    def relay(
        self, connect: Callable[[], Awaitable[object]], *, on_error: OnError | None = None
    ) -> R:
        """Starts to move committed rows to their topics, each once. Several relays take turns.

        `connect` opens a connection for the relay alone, and is called again after a failure.
        """
        return self._start(Relaying(self._client, _Awaited(connect), on_error))


def _text_of(name: str, value: object, encoder: Encoder = dumps) -> str:
    with suppress(UnicodeDecodeError):
        if "\0" not in (text := bytes_of(value, encoder).decode()):
            return text
    raise TypeError(f"The {name} of an outbox row must be UTF-8 without NUL: encode it first")


def _checked_headers(headers: object) -> dict[str, str]:
    if isinstance(headers, Mapping) and all(
        isinstance(text, str) for pair in headers.items() for text in pair
    ):
        return dict(headers)
    raise TypeError("The headers of an outbox row must be a mapping of strings")


def _is_async(db: object) -> bool:
    return inspect.iscoroutinefunction(getattr(db, "execute", None))


def _tuples(rows: Sequence[Any]) -> Rows:
    """The application may have chosen dicts as its rows."""
    return [tuple(row.values() if isinstance(row, Mapping) else row) for row in rows]


def _query(db: Any, text: str, values: Values) -> Rows:
    if _is_async(db):
        raise TypeError("An async connection needs AsyncAyder")
    if callable(getattr(db, "cursor", None)):
        with closing(db.cursor()) as cursor:
            return _query(cursor, text, values)
    if not hasattr(db, "fetchall"):
        raise TypeError(f"The outbox needs a DB-API connection or cursor, not {type(db).__name__}")
    db.execute(text, tuple(values))
    return _tuples(db.fetchall()) if db.description else []


async def _query_async(db: Any, text: str, values: Values) -> Rows:
    if _is_async(db) and hasattr(db, "fetchrow"):
        numbered = text % tuple(f"${at + 1}" for at in range(len(values)))
        return _tuples(await db.fetch(numbered, *values))
    if not (_is_async(db) and (hasattr(db, "cursor") or hasattr(db, "fetchall"))):
        kind = type(db).__name__
        raise TypeError(f"AsyncAyder needs an async connection of psycopg or asyncpg, not {kind}")
    cursor = await db.execute(text, tuple(values))
    return _tuples(await cursor.fetchall()) if cursor.description else []


def _checked_connect(connect: Callable[[], Any]) -> Callable[[], Any]:
    if not callable(connect):
        raise TypeError("A relay needs a function that opens a connection")
    return connect


class _Threaded:
    """A relay's blocking connection. It stays in one thread, as Django demands."""

    def __init__(self, connect: Callable[[], object]) -> None:
        self._connect = _checked_connect(connect)
        self._calls: queue.SimpleQueue[tuple[str, Values, Future[Rows]]] | None = None

    def query(self, text: str, values: Values) -> Future[Rows]:
        if self._calls is None:
            self._calls = queue.SimpleQueue()
            runtime().offload(partial(self._serve, self._calls))
        future: Future[Rows] = Future()
        future.set_running_or_notify_cancel()
        self._calls.put((text, values, future))
        return future

    def close(self) -> Future[Rows]:
        closed, self._calls = self.query("", ()), None
        return closed

    def _serve(self, calls: queue.SimpleQueue[tuple[str, Values, Future[Rows]]]) -> None:
        db: Any = None
        while (call := calls.get())[0]:
            text, values, future = call
            try:
                with untraced():
                    if db is None:
                        db = self._connect()
                        db.autocommit = True
                    future.set_result(_query(db, text, values))
            except Exception as error:
                future.set_exception(error)
        with suppress(Exception):
            db.close()
        call[2].set_result([])


class _Awaited:
    """A relay's async connection. It stays on the application's loop."""

    def __init__(self, connect: Callable[[], Awaitable[object]]) -> None:
        self._connect, self._home = _checked_connect(connect), asyncio.get_running_loop()
        self._db: Any = None

    def query(self, text: str, values: Values) -> Future[Rows]:
        return asyncio.run_coroutine_threadsafe(self._query(text, values), self._home)

    def close(self) -> Future[Rows]:
        return asyncio.run_coroutine_threadsafe(self._close(), self._home)

    async def _query(self, text: str, values: Values) -> Rows:
        with untraced():
            if self._db is None:
                self._db = await self._connect()
                if hasattr(self._db, "set_autocommit"):
                    await self._db.set_autocommit(True)
            return await _query_async(self._db, text, values)

    async def _close(self) -> Rows:
        db, self._db = self._db, None
        if db is not None:
            await db.close()
        return []


class _Row(NamedTuple):
    id: str
    uuid: str
    topic: str
    key: str | None
    headers: str
    value: str

    def pending(self) -> Pending:
        """Its record, which has no trace but the row's own. Bad headers make it a refused one."""
        try:
            headers = _checked_headers(json.loads(self.headers))
            record = Record(self.value, self.key, headers=headers, idempotency_key=self.uuid)
            return Pending(dumps(record.wire({}, dumps)), True)
        except (TypeError, ValueError, RecursionError) as cause:
            return Pending(b"", True, outcome=AyderError("invalid_parameter", reason_of(cause)))


class Relaying(Service):
    """A relay. It keeps no position, because a row can commit after one with a higher `id`."""

    def __init__(self, client: Client, db: _Threaded | _Awaited, on_error: OnError | None) -> None:
        super().__init__("The outbox's relay", client._core, None)
        if on_error and (inspect.iscoroutinefunction(on_error) or not callable(on_error)):
            raise TypeError("on_error must be a plain function")
        self._producer, self._db, self._on_error = client._producer, db, on_error
        self._lock_ms = min(math.ceil(2000 * self.timeout) + 10_000, 2**31 - 1)
        self._abandoned = asyncio.Event()
        self._held: dict[str, float] = {}
        """The topics whose oldest row has failed, and the time of its next attempt."""

    def _abandon(self) -> None:
        self._abandoned.set()

    async def _run(self) -> None:
        try:
            await unless_set(self._abandoned, self._rounds())
        finally:
            await self._close()

    async def _rounds(self) -> None:
        while not self._stopping.is_set():
            try:
                if not await self._round():
                    await wait_for(self._stopping, POLL_SECONDS)
            except Exception as error:
                self._report(error)
                await self._close()
                await wait_for(self._stopping, RETRY_SECONDS)

    async def _close(self) -> None:
        """Closing also ends the transaction, and so frees the lock."""
        with suppress(Exception):
            await asyncio.wait_for(asyncio.wrap_future(self._db.close()), CLOSE_SECONDS)

    async def _query(self, text: str, *values: str) -> Rows:
        return await asyncio.wrap_future(self._db.query(text, values))

    async def _round(self) -> bool:
        """Returns whether it has taken rows."""
        self._held = {topic: end for topic, end in self._held.items() if end > monotonic()}
        held = json.dumps(list(self._held))
        if not await self._query(f"SELECT 1 {NOT_HELD} LIMIT 1", held):
            return False
        topics: dict[str, list[_Row]] = {}
        await self._query(BEGIN)
        if await self._query(LOCK, str(self._lock_ms)):
            for row in map(_Row._make, await self._query(TAKE, held)):
                topics.setdefault(row.topic, []).append(row)
            stored = await asyncio.gather(*map(self._move, topics.values()))
            await self._query(DELETE, ",".join(one for ids in stored for one in ids))
        await self._query("COMMIT")
        return bool(topics)

    async def _move(self, rows: list[_Row]) -> list[str]:
        """Returns the ids of the stored rows.

        The oldest goes alone, so that a refused row holds back its topic in every relay.
        """
        stored: list[str] = []
        for part in (rows[:1], rows[1:]):
            records, failure = [row.pending() for row in part], None
            try:
                await self._producer.produce(rows[0].topic, [it for it in records if it.json])
            except AyderError as error:
                failure = error
            for row, record in zip(part, records, strict=True):
                if isinstance(outcome := record.outcome or failure, Produced):
                    stored.append(row.id)
                elif outcome is not None and row.topic not in self._held:
                    self._hold(row, outcome)
            if not stored:
                break
        return stored

    def _hold(self, row: _Row, cause: AyderError) -> None:
        pause = RETRY_SECONDS if is_transient(cause) else REFUSED_SECONDS
        self._held[row.topic] = monotonic() + pause
        message = f"Row {row.id} of ayder_outbox holds back the topic {row.topic}: {cause.message}"
        reply = {**cause.reply, "row": row.id, "topic": row.topic}
        self._report(AyderError(cause.code, message, cause.status, reply))

    def _report(self, error: Exception) -> None:
        if self._on_error is None:
            log.error("%s goes on after %s", self._name, reason_of(error))
        else:
            log.put(partial(self._on_error, error))
