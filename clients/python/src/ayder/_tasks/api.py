"""Named tasks as an application sees them, for `Ayder` and for `AsyncAyder`."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import ExitStack
from copy import copy
from datetime import datetime, timedelta, timezone
from functools import update_wrapper
from itertools import count
from typing import (
    TYPE_CHECKING,
    Any,
    Generic,
    Literal,
    NamedTuple,
    ParamSpec,
    Protocol,
    TypedDict,
    TypeVar,
    cast,
    overload,
)

from .. import _schedules
from .._outbox import AsyncOutbox, Outbox
from .._records import Duration, Wire, seconds_of
from .._running import AsyncWorker, Worker
from .._runtime import runtime
from .._transaction import Transaction, check_names
from .definition import (
    Definition,
    Id,
    Place,
    Prepared,
    R_co,
    SendOptions,
    TaskOptions,
    checked_id,
    checked_options,
)
from .handle import AsyncHandle, Handle
from .outcomes import TaskStatus
from .run import Caller, Inline, TaskRun, current, finish, run_inline
from .space import Space
from .worker import Crew, TaskWorkOptions

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
T = TypeVar("T")
W = TypeVar("W")
N_co = TypeVar("N_co", covariant=True)
"""What a call without a result returns: None, or a coroutine."""
Later = Coroutine[Any, Any, T]

INLINE_KEPT = 10_000


class Timing(TypedDict, total=False):
    """When a schedule fires, by `cron` or `every`."""

    cron: str
    time_zone: str
    every: Duration
    until: datetime | None
    missed: Literal["last", "all"]


class _Through(NamedTuple):
    """The application's connection, in whose transaction a send writes its row."""

    db: object


def _within(options: dict[str, Any]) -> Transaction | _Through | None:
    """Takes `txn` or `outbox` out of the options of a send."""
    if options.get("txn", True) is None:
        raise TypeError("txn is None: leave it out to send the task now")
    txn: Transaction | None = options.pop("txn", None)
    if "outbox" not in options:
        return txn
    # A missing connection must not send the task outside its transaction.
    if (db := options.pop("outbox")) is None or txn is not None:
        raise TypeError("outbox must be a connection, and excludes txn")
    return _Through(db)


def _row_of(send: Prepared[Any]) -> Any:
    if send.idempotency_key is not None:
        raise TypeError("A send with outbox takes no idempotency_key: its row has one")
    return {"key": send.key, "headers": send.headers, "delay": send.delay}


class Enlisted(Protocol[P, N_co]):
    """A task whose sends are part of a transaction, and so have no handle."""

    def send(self, /, *args: P.args, **kwargs: P.kwargs) -> N_co: ...
    def debounce(self, id: Id, delay: Duration, /, *args: P.args, **kwargs: P.kwargs) -> N_co: ...
    def schedule(
        self, id: Id, when: str | Duration | Timing, /, *args: P.args, **kwargs: P.kwargs
    ) -> N_co: ...
    def unschedule(self, id: Id) -> N_co: ...


class _Task(Generic[P, R_co, N_co]):
    def __init__(self, tasks: _Tasks[Any], function: Callable[P, R_co], options: TaskOptions):
        update_wrapper(self, function, updated=())
        self._tasks, self._definition = tasks, Definition(function, options)
        self._options: SendOptions = {}
        self._txn: Transaction | _Through | None = None
        self.name = self._definition.name
        tasks._space.define(self._definition)

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R_co:
        """Calls the function itself."""
        return cast("R_co", self._definition.function(*args, **kwargs))

    @overload
    def using(self, *, txn: Transaction, **options: Unpack[SendOptions]) -> Enlisted[P, N_co]: ...
    @overload
    def using(self, *, outbox: object, **options: Unpack[SendOptions]) -> Enlisted[P, N_co]: ...
    @overload
    def using(self, **options: Unpack[SendOptions]) -> Self: ...
    def using(self, **options: Any) -> Any:
        """The same task with options for its sends."""
        other = copy(self)
        other._txn = _within(options) or self._txn
        other._options = checked_options(self._options | cast("SendOptions", options))
        return other

    @overload
    def prepare(
        self: _Task[P, Later[T], Any], /, *args: P.args, **kwargs: P.kwargs
    ) -> Prepared[T]: ...
    @overload
    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> Prepared[R_co]: ...
    def prepare(self, /, *args: Any, **kwargs: Any) -> Prepared[Any]:
        """A send for `tasks.send_many`."""
        if self._txn is not None:
            raise TypeError("prepare takes no txn or outbox: use send")
        return self._prepare(args, kwargs)

    def _prepare(self, args: Any, kwargs: Wire, **more: Unpack[SendOptions]) -> Prepared[Any]:
        named = self._definition.arguments(args, kwargs)
        return self._tasks.prepare(self.name, named, **(self._options | more))

    def debounce(self, id: Id, delay: Duration, /, *args: P.args, **kwargs: P.kwargs) -> N_co:
        """Sends the task after `delay`, unless another call with this id comes before."""
        send = self._prepare(args, kwargs, id=checked_id(id))
        at = datetime.now(timezone.utc) + timedelta(seconds=seconds_of(delay))
        if self._tasks._inline is not None and self._txn is None:
            return cast("N_co", self._tasks._send(send, None))
        return self._set(send, {"at": at})

    def schedule(
        self, id: Id, when: str | Duration | Timing, /, *args: P.args, **kwargs: P.kwargs
    ) -> N_co:
        """Sends the task by a cron expression or at an interval. It may be set again."""
        if not isinstance(when, dict):
            when = {"cron": when} if isinstance(when, str) else {"every": when}
        check_names("A schedule", when, Timing)
        return self._set(self._prepare(args, kwargs, id=checked_id(id)), dict(when))

    def unschedule(self, id: Id) -> N_co:
        """Removes what `debounce` or `schedule` has set with this id and priority."""
        return self._set(self._tasks.prepare(self.name, **(self._options | {"id": checked_id(id)})))

    def _set(self, send: Prepared[Any], timing: Wire | None = None) -> N_co:
        if any(self._options.get(it) is not None for it in ("delay", "at", "idempotency_key")):
            raise TypeError("A timer or a schedule takes no delay, at or idempotency_key")
        tasks, txn = self._tasks, self._txn
        # The name of a debounce begins with a slash, so that it replaces no schedule.
        names = [str(send.key), f"/{send.key}"]
        name = names[timing is not None and "at" in timing]
        if isinstance(txn, _Through):
            raise TypeError("A timer or a schedule cannot go through the outbox")
        cluster, topic = tasks._space.cluster, tasks._space.topic_of(send)
        record: Wire = {"value": send.value, "key": send.key, "headers": send.headers}
        if txn is not None and timing is None:
            txn.unschedule(topic, names[0]).unschedule(topic, names[1])
        elif txn is not None and timing is not None:
            txn.schedule(topic, name, **timing, **record)

        async def store() -> None:
            await tasks._set_up_to_send()
            if txn is None and tasks._inline is None:
                if timing is None:
                    for one in names:
                        await _schedules.cancel(cluster, topic, one)
                else:
                    await _schedules.put(cluster, topic, name, **timing, **record)

        return cast("N_co", tasks._do(store()))


class Task(_Task[P, R_co, None]):
    """A function that workers run by its name."""

    @overload
    def send(self: Task[P, Later[T]], /, *args: P.args, **kwargs: P.kwargs) -> Handle[T]: ...
    @overload
    def send(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R_co]: ...
    def send(self, /, *args: Any, **kwargs: Any) -> Any:
        """Returns when the task is durable. Its arguments travel as JSON."""
        return self._tasks._send(self._prepare(args, kwargs), self._txn)


class AsyncTask(_Task[P, R_co, Later[None]]):
    """A function that workers run by its name."""

    @overload
    async def send(
        self: AsyncTask[P, Later[T]], /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncHandle[T]: ...
    @overload
    async def send(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncHandle[R_co]: ...
    async def send(self, /, *args: Any, **kwargs: Any) -> Any:
        """Returns when the task is durable. Concurrent calls share requests."""
        return await self._tasks._send(self._prepare(args, kwargs), self._txn)


class _Tasks(Generic[W]):
    def __init__(
        self,
        space: Space,
        is_inline: bool,
        worker: Callable[[Crew], W],
        outbox: Outbox[Any] | AsyncOutbox[Any],
    ) -> None:
        self._outbox: Any = outbox
        self._space, self._worker, self.name = space, worker, space.name
        self._inline: dict[Place, Inline] | None = {} if is_inline else None
        self._offsets = count()

    def _do(self, coroutine: Later[Any]) -> Any:
        raise NotImplementedError

    def _send(self, send: Prepared[Any], txn: Transaction | _Through | None) -> Any:
        raise NotImplementedError

    @property
    def current(self) -> TaskRun:
        """In a task's handler: its `job`, `txn` and `id`, and `progress(value)`."""
        if (run := current.get(None)) is None:
            raise RuntimeError("tasks.current exists only while a task's handler runs")
        return run

    def prepare(
        self, name: str, args: Mapping[str, object] | None = None, **options: Unpack[SendOptions]
    ) -> Prepared[Any]:
        """A send for `send_many`, which needs no definition."""
        return Prepared(name, {} if args is None else args, options, self._space.cluster.encoder)

    async def _set_up(self) -> None:
        if self._inline is None:
            await self._space.set_up(again=True)

    async def _set_up_to_send(self) -> None:
        if self._inline is None:
            await self._space.set_up_to_send()

    def _enlist(self, send: Prepared[Any], txn: Transaction) -> None:
        if send.idempotency_key is not None:
            raise TypeError("A send with txn takes no idempotency_key: the transaction has one")
        topic = self._space.topic_of(send)
        txn.produce(topic, send.value, key=send.key, headers=send.headers, delay=send.delay)

    async def _run_inline(self, sends: list[Prepared[Any]], call: Caller) -> list[Inline]:
        kept = cast("dict[Place, Inline]", self._inline)
        runs = [await run_inline(self._space, send, next(self._offsets), call) for send in sends]
        kept |= {run.place: run for run in runs}
        while len(kept) > INLINE_KEPT:
            del kept[next(iter(kept))]
        return runs

    def _sent(self, text: str) -> Place | Inline:
        place = Place.parse(self.name, text)
        if self._inline is None:
            return place
        return self._inline.get(place) or Inline(place, TaskStatus("ended"))

    def _work(self, home: asyncio.AbstractEventLoop | None, options: TaskWorkOptions) -> W:
        if self._inline is not None:
            raise RuntimeError("Inline tasks run when they are sent, and have no worker")
        return self._worker(Crew(self._space, home, options))


def _listed(sends: Iterable[Prepared[T]]) -> list[Prepared[T]]:
    sends = list(sends)
    if not all(isinstance(send, Prepared) for send in sends):
        raise TypeError("send_many takes what task.prepare or tasks.prepare returns")
    return sends


class Decorator(Protocol):
    def __call__(self, function: Callable[P, T], /) -> Task[P, T]: ...


class AsyncDecorator(Protocol):
    def __call__(self, function: Callable[P, T], /) -> AsyncTask[P, T]: ...


class Tasks(_Tasks[Worker]):
    """Named tasks on the topics `NAME.high`, `NAME.normal`, `NAME.low` and `NAME.dead`."""

    def _do(self, coroutine: Later[T]) -> T:
        return runtime().block(coroutine, self._space.cluster.timeout)

    @overload
    def task(self, function: Callable[P, T], /, **options: Unpack[TaskOptions]) -> Task[P, T]: ...
    @overload
    def task(self, /, **options: Unpack[TaskOptions]) -> Decorator: ...
    def task(self, function: Any = None, /, **options: Unpack[TaskOptions]) -> Any:
        """Defines a task, as a decorator with or without options."""
        if function is None:
            return lambda function: Task(self, function, options)
        return Task(self, function, options)

    @overload
    def send(
        self,
        name: str,
        args: Mapping[str, object] | None = None,
        *,
        txn: Transaction,
        **options: Unpack[SendOptions],
    ) -> None: ...
    @overload
    def send(
        self,
        name: str,
        args: Mapping[str, object] | None = None,
        *,
        outbox: object,
        **options: Unpack[SendOptions],
    ) -> None: ...
    @overload
    def send(
        self, name: str, args: Mapping[str, object] | None = None, **options: Unpack[SendOptions]
    ) -> Handle[Any]: ...
    def send(self, name: str, args: Any = None, **options: Any) -> Any:
        """Sends a task by its name, which needs no definition in this process."""
        txn = _within(options)
        return self._send(self.prepare(name, args, **options), txn)

    def _send(self, send: Prepared[T], txn: Transaction | _Through | None) -> Handle[T] | None:
        if txn is None:
            return self.send_many([send])[0]
        if not isinstance(txn, _Through):
            self._do(self._set_up_to_send())
            self._enlist(send, txn)
        elif self._inline is None:
            self._outbox.produce(txn.db, self._space.topic_of(send), send.value, **_row_of(send))
        else:
            self.send_many([send])
        return None

    def send_many(self, sends: Iterable[Prepared[T]]) -> list[Handle[T]]:
        """Sends up to 1,000 tasks of a priority in one request. It is not atomic."""
        space, sends = self._space, _listed(sends)
        if self._inline is not None:
            return [Handle(space, run) for run in _at_once(self._run_inline(sends, _call))]
        with ExitStack() as spans:
            places = self._do(space.send(sends, space.encode(sends, spans)))
        return [Handle(space, place) for place in places]

    def handle(self, text: str) -> Handle[Any]:
        """Rebuilds a handle from its string."""
        return Handle(self._space, self._sent(text))

    def setup(self) -> None:
        """Creates the queues, as the first send or worker does. It needs `admin`."""
        self._do(self._set_up())

    def work(self, **options: Unpack[TaskWorkOptions]) -> Worker:
        """Starts a worker for all tasks that are defined, now or later."""
        return self._work(None, options)


async def _call(function: Callable[..., object], /, *args: object, **kwargs: object) -> object:
    return finish(function(*args, **kwargs))


def _at_once(coroutine: Later[T]) -> T:
    """Runs a coroutine that never waits, in this thread."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast("T", end.value)
    raise AssertionError("The coroutine has waited")


class AsyncTasks(_Tasks[AsyncWorker]):
    """Named tasks on the topics `NAME.high`, `NAME.normal`, `NAME.low` and `NAME.dead`."""

    async def _do(self, coroutine: Later[T]) -> T:
        return await runtime().defer(coroutine, self._space.cluster.timeout)

    @overload
    def task(
        self, function: Callable[P, T], /, **options: Unpack[TaskOptions]
    ) -> AsyncTask[P, T]: ...
    @overload
    def task(self, /, **options: Unpack[TaskOptions]) -> AsyncDecorator: ...
    def task(self, function: Any = None, /, **options: Unpack[TaskOptions]) -> Any:
        """Defines a task, as a decorator with or without options."""
        if function is None:
            return lambda function: AsyncTask(self, function, options)
        return AsyncTask(self, function, options)

    @overload
    async def send(
        self,
        name: str,
        args: Mapping[str, object] | None = None,
        *,
        txn: Transaction,
        **options: Unpack[SendOptions],
    ) -> None: ...
    @overload
    async def send(
        self,
        name: str,
        args: Mapping[str, object] | None = None,
        *,
        outbox: object,
        **options: Unpack[SendOptions],
    ) -> None: ...
    @overload
    async def send(
        self, name: str, args: Mapping[str, object] | None = None, **options: Unpack[SendOptions]
    ) -> AsyncHandle[Any]: ...
    async def send(self, name: str, args: Any = None, **options: Any) -> Any:
        """Sends a task by its name, which needs no definition in this process."""
        txn = _within(options)
        return await self._send(self.prepare(name, args, **options), txn)

    async def _send(
        self, send: Prepared[T], txn: Transaction | _Through | None
    ) -> AsyncHandle[T] | None:
        if txn is None:
            return (await self.send_many([send]))[0]
        if not isinstance(txn, _Through):
            await self._do(self._set_up_to_send())
            self._enlist(send, txn)
        elif self._inline is None:
            await self._outbox.produce(
                txn.db, self._space.topic_of(send), send.value, **_row_of(send)
            )
        else:
            await self.send_many([send])
        return None

    async def send_many(self, sends: Iterable[Prepared[T]]) -> list[AsyncHandle[T]]:
        """Sends up to 1,000 tasks of a priority in one request. It is not atomic."""
        space, sends = self._space, _listed(sends)
        if self._inline is not None:
            return [AsyncHandle(space, run) for run in await self._run_inline(sends, _await)]
        with ExitStack() as spans:
            places = await self._do(space.send(sends, space.encode(sends, spans)))
        return [AsyncHandle(space, place) for place in places]

    def handle(self, text: str) -> AsyncHandle[Any]:
        """Rebuilds a handle from its string."""
        return AsyncHandle(self._space, self._sent(text))

    async def setup(self) -> None:
        """Creates the queues, as the first send or worker does. It needs `admin`."""
        await self._do(self._set_up())

    def work(self, **options: Unpack[TaskWorkOptions]) -> AsyncWorker:
        """Starts a worker. Coroutines run on this event loop, and functions in threads."""
        return self._work(asyncio.get_running_loop(), options)


async def _await(function: Callable[..., object], /, *args: object, **kwargs: object) -> object:
    if inspect.iscoroutinefunction(function):
        return await function(*args, **kwargs)
    result = await asyncio.to_thread(function, *args, **kwargs)
    return await result if inspect.isawaitable(result) else result
