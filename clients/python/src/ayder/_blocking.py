"""The client whose calls block."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from . import _jobs, _keys, _queues, _schedules, _streams, _topics
from ._client import Client, Core, Facade, listed
from ._cluster import Cluster
from ._consumer import ConsumeOptions, Consuming, Page
from ._iterators import Stream
from ._job import Job, QueueTopics, WorkOptions
from ._log import log
from ._outbox import Outbox, Relaying
from ._producer import prepare
from ._records import Duration, Produced, Record, RecordOptions, seconds_of
from ._runtime import runtime
from ._service import Handler, Service, in_handler
from ._signals import stopping_on_signals
from ._task_space import Space
from ._tasks import Tasks
from ._transaction import Transaction
from ._worker import Working

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
T = TypeVar("T")
S = TypeVar("S", bound=Service)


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
    delete = _call(_topics.delete)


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


class _Running(Facade[S]):
    def __init__(self, core: S) -> None:
        super().__init__(core)
        core.start()

    @property
    def is_alive(self) -> bool:
        """Whether it runs in this process, and has not begun to stop, for whatever reason."""
        return self._core.is_alive

    def wait(self) -> bool:
        """Waits for `stop`, Ctrl-C or SIGTERM, and returns whether it was a signal.

        Raises the error after which it could not go on.
        """
        with stopping_on_signals() as stopped:
            self._join()
        for end in stopped:
            end.result()
        return bool(stopped)

    def stop(self, timeout: Duration | None = None) -> None:
        """Finishes what has begun, and gives the rest back. In a handler it returns at once.

        After `timeout`, or `stop_timeout`, it gives back the work of running handlers too.
        """
        self._core.stop(None if timeout is None else seconds_of(timeout))
        if not in_handler.get():
            runtime().block(self._core.join(), self._core.timeout)
            self._join()

    def _join(self) -> None:
        failure = self._core.ended.result()
        log.flush()
        if failure is not None:
            raise failure

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


class Worker(_Running[Service]):
    """A running worker. As a context manager it stops at the end of the block."""


class Consumer(_Running[Consuming]):
    """A running consumer. As a context manager it stops at the end of the block."""

    pause = _call(Consuming.pause)
    resume = _call(Consuming.resume)
    seek = _call(Consuming.seek)


class Relay(_Running[Relaying]):
    """A running relay of an outbox. As a context manager it stops at the end of the block."""


class Ayder(Client):
    """A client whose calls block. All threads may share it, and it has nothing to close."""

    tail = _each(_streams.tail)
    sql = _call(_topics.sql)
    request = _call(Cluster.request)

    @property
    def keys(self) -> Keys:
        return Keys(self._core)

    @property
    def topics(self) -> Topics:
        return Topics(self._core)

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
        yield txn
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
