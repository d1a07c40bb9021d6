"""Sends the records that wait at the same time in one request.

A topic has one request under way at a time, and that is repeated unchanged under one idempotency
key. So records are stored once and in order, also across a change of leader.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from time import monotonic

from ._cluster import Call, Cluster, asked_pause, new_key, query_of, segment_of
from ._errors import AyderError, reason_of, with_outcome
from ._records import Encoder, Produced, Record, Wire, dumps
from ._runtime import Runtime, runtime
from ._tracing import Tracing

BATCH_RECORDS_MAX = 1000
BATCH_BYTES_MAX = 1 << 20
# The pause before the rest of a batch is sent again, and the time that a call needs after it.
RESEND_SECONDS = 0.1


@dataclass(slots=True)
class Pending:
    """One record on its way."""

    json: bytes
    has_key: bool
    end: float = 0
    is_sent: bool = False
    outcome: Produced | AyderError | None = None
    """Set once, when the record has been stored, refused or given up."""
    ended: asyncio.Event | None = None
    """Only the last record of a call has one."""

    def settle(self, outcome: Produced | AyderError) -> None:
        self.outcome = self.outcome or outcome
        if self.ended is not None:
            self.ended.set()


def prepare(values: Iterable[object], tracing: Tracing, encoder: Encoder) -> list[Pending]:
    """Encodes records in the caller's thread, where a lazy iterable and the current span are."""
    trace = tracing.headers()
    records = (value if isinstance(value, Record) else Record(value) for value in values)
    return [
        Pending(dumps(one.wire(trace, encoder)), one.idempotency_key is not None) for one in records
    ]


def _take(queue: deque[Pending]) -> list[Pending]:
    """Removes the records of one request."""
    batch: list[Pending] = []
    size = 0
    while queue and len(batch) < BATCH_RECORDS_MAX:
        size += len(queue[0].json)
        if batch and size > BATCH_BYTES_MAX:
            break
        batch.append(queue.popleft())
    return batch


class Producer:
    """The records of one client."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        # By runtime too: what waited at a fork is the parent's to send.
        self._buffers: dict[tuple[Runtime, str], deque[Pending]] = {}
        # The topics that have refused an idempotency key.
        self._rockets: set[str] = set()

    async def produce(self, topic: str, records: Sequence[Pending]) -> list[Produced]:
        """Stores records batch by batch, and stops after a batch in which one has failed."""
        path = f"/broker/topics/{segment_of(topic)}/produce-batch"
        left = deque(records)
        while batch := _take(left):
            await self._wait(path, batch)
            for one in batch:
                if isinstance(failure := one.outcome, AyderError):
                    # Other calls may share the failure.
                    error = with_outcome(failure, failure.is_outcome_unknown)
                    error.results = [it.outcome for it in records if it.outcome is not None]
                    raise error
        return [one.outcome for one in records if isinstance(one.outcome, Produced)]

    async def _wait(self, path: str, batch: list[Pending]) -> None:
        def give_up() -> None:
            late = AyderError("unreachable", "The deadline of the call has passed")
            for one in batch:
                if one.outcome is None:
                    one.settle(with_outcome(late, one.is_sent))

        owner, end = runtime(), self._cluster.deadline()
        for one in batch:
            one.end = end
        ended = batch[-1].ended = asyncio.Event()
        if (owner, path) not in self._buffers:
            self._buffers[owner, path] = deque()
            owner.spawn(self._run(owner, path))
        self._buffers[owner, path].extend(batch)
        timer = owner.loop.call_later(end - monotonic(), give_up)
        try:
            await ended.wait()
        finally:
            timer.cancel()
            give_up()

    async def _run(self, owner: Runtime, path: str) -> None:
        try:
            while batch := _take(self._buffers[owner, path]):
                try:
                    await self._send(path, batch)
                except Exception as cause:
                    error = AyderError("unreachable", reason_of(cause))
                    error.__cause__ = cause
                    for one in batch:
                        one.settle(with_outcome(error, one.is_sent))
        finally:
            del self._buffers[owner, path]

    async def _send(self, path: str, records: list[Pending]) -> None:
        """Settles all these records, in their order."""
        while batch := [one for one in records if one.outcome is None]:
            is_keyed = path not in self._rockets
            try:
                return await self._post(path, batch, is_keyed)
            except AyderError as caught:
                error = caught
            for one in batch:
                one.is_sent = False
            is_certain = not error.is_outcome_unknown
            if is_keyed and error.message.startswith("A rocket topic"):
                self._rockets.add(path)
            elif is_certain and error.status in (400, 413) and len(batch) > 1:
                # One record must not fail those that happen to travel with it.
                await self._send(path, batch[: len(batch) // 2])
                await self._send(path, batch[len(batch) // 2 :])
            else:
                # If nothing is stored, the records with time left go on without the others.
                pause = asked_pause(error) or RESEND_SECONDS
                needed = monotonic() + pause + RESEND_SECONDS
                for one in batch:
                    if not (is_certain and error.is_retriable and one.end > needed):
                        one.settle(error)
                if any(one.outcome is None for one in batch):
                    await asyncio.sleep(pause)

    async def _post(self, path: str, batch: list[Pending], is_keyed: bool) -> None:
        call = Call(
            "POST",
            path + query_of(idempotency_key=new_key() if is_keyed else None),
            b'{"records":[%s]}' % b",".join(one.json for one in batch),
            is_repeatable=is_keyed,
            headers={"ayder-results": "each"},
            timeout=max(one.end for one in batch) - monotonic(),
            unsent_until=min(one.end for one in batch),
        )
        for one in batch:
            one.is_sent = True
        reply = await self._cluster.send(call)
        if len(reply.get("results", ())) != len(batch):
            raise with_outcome(AyderError("bad_reply", "The reply lacks results"), True)
        if reply["synced"] is True:
            self._rockets.discard(path)  # The topic was created anew in another mode.
        for one, result in zip(batch, reply["results"], strict=True):
            one.settle(_outcome_of(one, result, call.may_be_stored))


def _outcome_of(record: Pending, result: Wire, is_in_doubt: bool) -> Produced | AyderError:
    if "error" in result:
        return with_outcome(AyderError(result["error"], result["message"], 0, result), is_in_doubt)
    # Without a key of the caller, only the client's own repeat can be a duplicate.
    duplicate = record.has_key and result.get("duplicate", False)
    if duplicate and result.get("differs"):
        message = "The idempotency_key was used for another record, so this one is not stored"
        return AyderError("idempotency_key_reused", message, 0, result)
    return Produced(result["partition"], result["offset"], duplicate)
