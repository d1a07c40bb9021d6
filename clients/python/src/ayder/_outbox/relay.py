"""Moves the committed rows of an outbox to their topics."""

from __future__ import annotations

import asyncio
import inspect
import json
import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import TypeAlias

from .._client import Client
from .._errors import AyderError, is_transient, reason_of
from .._log import log
from .._records import Produced
from .._runtime import unless_set, wait_for
from .._service import Service
from .adapters import Rows
from .batches import Batches, Row
from .connections import Awaited, Threaded
from .refusals import REFUSED_SECONDS, RETRY_SECONDS, Refusals

OnError: TypeAlias = Callable[[Exception], object]

POLL_SECONDS = 0.1
ROUND_SECONDS = 5
CLOSE_SECONDS = 1

# With a stricter isolation, a relay could read rows that the lock's previous holder has deleted.
BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
# The rows that wait neither for one of these refused rows, nor for one of these topics.
FREE = """WITH refused AS (SELECT id, topic, key FROM ayder_outbox
    WHERE id = ANY(ARRAY(SELECT json_array_elements_text(%s::text::json)::bigint)))
  SELECT *, id || ':' || xmin AS version FROM ayder_outbox
  WHERE topic NOT IN (SELECT json_array_elements_text(%s::text::json))
    AND id NOT IN (SELECT id FROM refused)
    AND (key IS NULL OR (topic, key) NOT IN (SELECT topic, key FROM refused WHERE key IS NOT NULL))
  ORDER BY id"""
# The oldest row, the first free one, and the oldest's age in ms if its `uuid` has a time.
LOOK = f"""SELECT id::text, (SELECT id::text FROM ({FREE} LIMIT 1) one) AS free,
  (CASE WHEN substr(uuid::text, 15, 1) = '7' THEN extract(epoch FROM clock_timestamp()) * 1000
    - ('x' || left(replace(uuid::text, '-', ''), 12))::bit(48)::bigint ELSE 0 END)::text AS age
  FROM ayder_outbox ORDER BY ayder_outbox.id LIMIT 1"""
# Each table has its lock. The time limit frees that of a relay whose machine has vanished.
LOCK = """SELECT 1, set_config('idle_in_transaction_session_timeout', %s, true)
  WHERE pg_try_advisory_xact_lock(hashtext('ayder_outbox'), 'ayder_outbox'::regclass::oid::int)"""
# At most 500 rows, and no further row after 4 MiB.
TAKE = f"""SELECT id::text, version, uuid::text, topic, key, headers, value FROM (
  SELECT *, sum(octet_length(value)) OVER (ORDER BY id) - octet_length(value) AS before
  FROM ({FREE} LIMIT 500) oldest) sized WHERE before < 4194304 ORDER BY sized.id"""
# An update gives a row another version.
VERSIONS = """SELECT id || ':' || xmin AS version FROM ayder_outbox
  WHERE id = ANY(string_to_array(%s, ',')::bigint[])"""
DELETE = "DELETE FROM ayder_outbox WHERE id = ANY(string_to_array(%s, ',')::bigint[])"


class Relaying(Service):
    """A relay. It keeps no position, because a row can commit after one with a higher `id`."""

    def __init__(self, client: Client, db: Threaded | Awaited, on_error: OnError | None) -> None:
        super().__init__("The outbox's relay", client._core, None)
        if on_error and (inspect.iscoroutinefunction(on_error) or not callable(on_error)):
            raise TypeError("on_error must be a plain function")
        self._producer, self._db, self._on_error = client._producer, db, on_error
        self._lock_ms = min(math.ceil(2000 * self.timeout) + 10_000, 2**31 - 1)
        self._abandoned = asyncio.Event()
        self._held: dict[str, float] = {}
        """The topics that have failed as a whole, and the time of their next attempt."""
        self.refusals, self._recount_at = Refusals(), 0.0
        self.oldest: tuple[str, float] | None = None
        """The id of the table's oldest row, and since when it waits."""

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
                # Rows may wait that it cannot see.
                self.oldest = self.oldest or ("", monotonic())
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
        await self._recount()
        refusals = self.refusals
        is_sweep, refused_before = refusals.is_due, len(refusals.versions)
        held = json.dumps(refusals.skipped(is_sweep)), json.dumps(list(self._held))
        rows: list[Row] = []
        is_locked_out = False
        if await self._look(*held):
            await self._query(BEGIN)
            is_locked_out = not await self._query(LOCK, str(self._lock_ms))
            if not is_locked_out:
                rows = list(map(Row, await self._query(TAKE, *held)))
                topics: dict[str, list[Row]] = {}
                for row in rows:
                    topics.setdefault(row.topic, []).append(row)
                stored = await asyncio.gather(*map(self._move, topics, topics.values()))
                await self._query(DELETE, ",".join(one for ids in stored for one in ids))
            await self._query("COMMIT")
        if is_sweep and not is_locked_out:
            refusals.swept(rows, len(refusals.versions) < refused_before)
        return bool(rows)

    async def _recount(self) -> None:
        if self.refusals.versions and self._recount_at <= monotonic():
            rows = await self._query(VERSIONS, ",".join(self.refusals.versions))
            self.refusals.keep({version for (version,) in rows})
            self._recount_at = monotonic() + RETRY_SECONDS

    async def _look(self, *held: str) -> bool:
        """Notes the oldest row, and returns whether any can move. It needs no lock."""
        if not (rows := await self._query(LOOK, *held)):
            self.oldest = None
            return False
        oldest, free, age_ms = rows[0]
        if self.oldest is None or self.oldest[0] != oldest:
            self.oldest = oldest, monotonic() - max(0, float(age_ms)) / 1000
        return free is not None

    async def _move(self, topic: str, rows: list[Row]) -> list[str]:
        """Returns the ids of the stored rows."""
        stored: list[str] = []
        batches, end = Batches(rows), monotonic() + ROUND_SECONDS
        while topic not in self._held and (batch := batches.take()):
            failure = None
            try:
                await self._producer.produce(topic, [it.record for it in batch if it.record.json])
            except AyderError as error:
                failure = error
            for row in batch:
                outcome = row.record.outcome or failure
                # The row was stored before somebody changed it.
                is_changed = getattr(row.record.outcome, "code", "") == "idempotency_key_reused"
                if isinstance(outcome, Produced) or is_changed:
                    stored.append(row.id)
                    self.refusals.versions.pop(row.id, None)
                    if isinstance(outcome, Produced) and not outcome.duplicate:
                        batches.passed(row)
                elif outcome is not None and not (topic in self._held or batches.is_held(row)):
                    batches.refuse(row)
                    self._hold(row, outcome, row is rows[0])
            # Many slow batches must not outlast the lock.
            if monotonic() > end and batch[0] is not rows[0]:
                break
        return stored

    def _hold(self, row: Row, cause: AyderError, is_first: bool) -> None:
        """Holds back its key or its topic. Of repeated refusals, a topic's first is reported."""
        is_repeat = row.id in self.refusals.versions
        is_own = _is_refusal_of_content(cause) and self.refusals.add(row)
        if not is_own:
            pause = RETRY_SECONDS if is_transient(cause) else REFUSED_SECONDS
            self._held[row.topic] = monotonic() + pause
        elif is_repeat and not is_first:
            return
        verb = "is refused by" if is_own else "holds back"
        message = f"Row {row.id} of ayder_outbox {verb} the topic {row.topic}: {cause.message}"
        reply = {**cause.reply, "row": row.id, "topic": row.topic}
        self._report(AyderError(cause.code, message, cause.status, reply))

    def _report(self, error: Exception) -> None:
        if self._on_error is None:
            log.error("%s goes on after %s", self._name, reason_of(error))
        else:
            log.put(partial(self._on_error, error))


def _is_refusal_of_content(error: AyderError) -> bool:
    """The result of one record has no status. An in-memory topic gives all rows the same one."""
    return error.status == 413 or (
        error.status == 0
        and error.reply.get("error") in ("payload_too_large", "invalid_parameter")
        and not error.message.startswith("A rocket topic")
    )


class RelayHealth:
    """What a health check reads of a relay."""

    _core: Relaying

    @property
    def refused_rows(self) -> int:
        """How many rows the node refuses for their content, without those that wait behind them."""
        return len(self._core.refusals.versions)

    @property
    def oldest_age(self) -> float:
        """The age of the table's oldest row in seconds, whatever it waits for; 0 without one."""
        oldest = self._core.oldest
        return 0 if oldest is None else monotonic() - oldest[1]
