"""The client whose calls block."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from . import _by_key, _chunks, _jobs, _join, _keys, _queues, _schedules, _streams, _topics
from ._client import Client, Core, Facade, listed
from ._cluster import Cluster
from ._consumer import ConsumeOptions, Consuming, Page
from ._iterators import Stream
from ._job import Job, QueueTopics, WorkOptions
from ._outbox import Outbox, RelayHealth, Relaying
from ._producer import prepare
from ._records import Duration, Produced, Record, RecordOptions
from ._running import Running, Worker
from ._runtime import runtime
from ._service import Handler
from ._tasks.api import Tasks
from ._tasks.space import Space
from ._transaction import Transaction
from ._worker import Working

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
T = TypeVar("T")


def _call(
    function: Callable[Concatenate[Core, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Facade[Core], P], T]:
    @wraps(function)
    def method(self: Facade[Core], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return runtime().block(function(self._core, *args, **kwargs), self._core.timeout)

    return method


def _each(
    function: Callable[Concatenate[Core, P], AsyncGenerator[list[T], None]],
) -> Callable[Concatenate[Facade[Core], P], Stream[T]]:
    @wraps(function)
    def method(self: Facade[Core], /, *args: P.args, **kwargs: P.kwargs) -> Stream[T]:
        return Stream(function(self._core, *args, **kwargs), self._core.timeout)

    return method


class Keys(Facade[Cluster]):
    """The keys of a cluster, each written as `namespace/key`."""

    get = _call(_keys.get)
    get_many = _call(_keys.get_many)
    put = _call(_keys.put)
    delete = _call(_keys.delete)
    add = _call(_keys.add)
    list = _each(_keys.entries)
    namespaces = _each(_keys.namespaces)
    watch = _each(_keys.watch)


class Topics(Facade[Cluster]):
    """The topics of a cluster."""

    create = _call(_topics.create)
    get = _call(_topics.get)
    list = _each(_topics.topics)
    close = _call(_topics.close)
    delete = _call(_topics.delete)


class StreamWriter(Facade[_chunks.Writing]):
    """The writer of a stream. As a context manager it closes the topic at the end of the block.

    If the block raises, readers get `stream_failed` after the last chunk.
    """

    def write(self, chunk: object) -> None:
        """Adds a chunk. It waits only while many are unsent: all are durable after `close`."""
        runtime().block(self._core.write(self._core.line_of(chunk)), self._core.timeout)

    def close(self, *, failed: bool = False) -> None:
        """Stores the remaining chunks, and closes the topic."""
        runtime().block(self._core.end(failed), self._core.timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.close(failed=kind is not None)


class Streams(Facade[Cluster]):
    """Streams of chunks, each in a topic of its own."""

    read = _each(_chunks.read)

    def create(self, topic: str, *, expire_after: Duration | None = None) -> StreamWriter:
        """Creates a topic with one partition, which is deleted after so long without a write."""
        creating = _chunks.create(self._core, topic, expire_after)
        return StreamWriter(runtime().block(creating, self._core.timeout))


class Queues(Facade[Cluster]):
    """The work queues of a cluster."""

    put = _call(_queues.put)
    get = _call(_queues.get)
    pause = _call(_queues.pause)
    resume = _call(_queues.resume)
    list = _each(_queues.queues)
    jobs = _each(_jobs.jobs)
    job = _call(_jobs.job)
    discard = _call(_jobs.discard)
    cancel = _call(_jobs.cancel)
    empty = _call(_jobs.empty)
    redrive = _call(_jobs.redrive)


class Schedules(Facade[Cluster]):
    """The schedules and timers of a cluster."""

    put = _call(_schedules.put)
    get = _call(_schedules.get)
    list = _each(_schedules.schedules)
    run = _call(_schedules.run)
    pause = _call(_schedules.pause)
    resume = _call(_schedules.resume)
    cancel = _call(_schedules.cancel)
    delete = _call(_schedules.delete)


class Consumer(Running[Consuming]):
    """A running consumer. As a context manager it stops at the end of the block."""

    pause = _call(Consuming.pause)
    resume = _call(Consuming.resume)
    seek = _call(Consuming.seek)


class Relay(Running[Relaying], RelayHealth):
    """A running relay of an outbox. As a context manager it stops at the end of the block."""


class Ayder(Client):
    """A client whose calls block. All threads may share it, and it has nothing to close."""

    tail = _each(_streams.tail)
    messages_by_key = _each(_by_key.messages_by_key)
    sql = _call(_topics.sql)
    join = _each(_join.join)
    request = _call(Cluster.request)

    @property
    def keys(self) -> Keys:
        return Keys(self._core)

    @property
    def topics(self) -> Topics:
        return Topics(self._core)

    @property
    def streams(self) -> Streams:
        return Streams(self._core)

    @property
    def outbox(self) -> Outbox[Relay]:
        return Outbox(self, Relay)

    @property
    def queues(self) -> Queues:
        return Queues(self._core)

    @property
    def schedules(self) -> Schedules:
        return Schedules(self._core)

    def produce(
        self,
        topic: str,
        value: object,
        *,
        idempotency_key: str | None = None,
        **options: Unpack[RecordOptions],
    ) -> Produced:
        """Appends a record, and returns when it is durable. Concurrent calls share requests."""
        record = Record(value, idempotency_key=idempotency_key, **options)
        return self.produce_many(topic, [record])[0]

    def produce_many(self, topic: str, values: Iterable[object]) -> list[Produced]:
        """Appends values or `Record`s in batches, in their order. It is not atomic."""
        values = listed(values)
        with self._tracing.sending(topic, len(values)):
            records = prepare(values, self._tracing, self._core.encoder)
            return runtime().block(self._producer.produce(topic, records), self._core.timeout)

    @contextmanager
    def transact(self, *, idempotency_key: str | None = None) -> Iterator[Transaction]:
        """Stores all that the block adds to the transaction, or nothing."""
        txn = Transaction(self._tracing, self._core.encoder)
        try:
            yield txn
        finally:
            txn._seal()
        runtime().block(_keys.transact(self._core, txn, idempotency_key), self._core.timeout)

    def work(
        self,
        topic: QueueTopics,
        group: str,
        handler: Callable[[Job, Transaction], object],
        **options: Unpack[WorkOptions],
    ) -> Worker:
        """Starts a worker. Returning acknowledges a job together with `txn`; raising fails it.

        A list of topics is served in strict order, and a dict of topics by its weights.
        """
        place = (self._core, self._tracing, topic, group)
        return Worker(Working(*place, Handler(handler, None), options))

    def tasks(self, name: str, *, inline: bool = False) -> Tasks:
        """Named tasks. With `inline`, for tests, a send runs its task at once, without a node."""
        space = Space(self._core, self._producer, self._tracing, name)
        return Tasks(space, inline, Worker, self.outbox)

    def consume(
        self,
        topic: str,
        group: str,
        handler: Callable[[Page, Transaction], object],
        **options: Unpack[ConsumeOptions],
    ) -> Consumer:
        """Starts a member of a group. What the handler adds to `txn` is stored exactly once."""
        place = (self._core, self._tracing, topic, group)
        return Consumer(Consuming(*place, Handler(handler, None), options))
