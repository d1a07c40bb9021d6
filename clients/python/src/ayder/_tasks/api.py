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
from .._errors import unless
from .._outbox import AsyncOutbox, Outbox
from .._records import Duration, Wire, seconds_of
from .._running import AsyncWorker, Worker
from .._runtime import runtime
from .._transaction import Transaction, check_names, store
from . import verbs
from .board_api import AsyncBoard, Board, Verb
from .crew import Crew
from .definition import (
    Definition,
    Id,
    Place,
    Prepared,
    R_co,
    SendOptions,
    TaskOptions,
    checked_id,
    checked_name,
    checked_options,
    throttle_key,
    timers_of,
)
from .handle import AsyncHandle, Handle
from .hooks import Hook, RunInfo, SendInfo, manager_of
from .outcomes import State, TaskStatus
from .run import Caller, Inline, TaskRun, current, finish, run_inline
from .space import Space
from .verbs import TaskCounts
from .worker import TaskWorkOptions

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")
T = TypeVar("T")
W = TypeVar("W")
SendHook = TypeVar("SendHook", bound=Hook[SendInfo])
RunHook = TypeVar("RunHook", bound=Hook[RunInfo])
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
        return cast("N_co", self._tasks._hooked(send, lambda it: self._timer(it, {"at": at})))

    def schedule(
        self, id: Id, when: str | Duration | Timing, /, *args: P.args, **kwargs: P.kwargs
    ) -> N_co:
        """Sends the task by a cron expression or at an interval. It may be set again."""
        if not isinstance(when, dict):
            when = {"cron": when} if isinstance(when, str) else {"every": when}
        check_names("A schedule", when, Timing)
        return self._set(self._prepare(args, kwargs, id=checked_id(id)), dict(when))

    def unschedule(self, id: Id) -> N_co:
        """Removes the schedule and the debounce of an id, by default in all priorities."""
        return self._set(self._tasks.prepare(self.name, **(self._options | {"id": checked_id(id)})))

    def _set(self, send: Prepared[Any], timing: Wire | None = None) -> N_co:
        return cast("N_co", self._tasks._do(self._timer(send, timing)))

    def _check_untimed(self, what: str) -> None:
        if any(self._options.get(it) is not None for it in ("delay", "at", "idempotency_key")):
            raise TypeError(f"{what} takes no delay, at or idempotency_key")

    def _timer(self, send: Prepared[Any], timing: Wire | None) -> Later[None]:
        self._check_untimed("A timer or a schedule")
        tasks, txn, names = self._tasks, self._txn, timers_of(str(send.key))
        name = names[timing is not None and "at" in timing]
        if isinstance(txn, _Through):
            raise TypeError("A timer or a schedule cannot go through the outbox")
        cluster, topic = tasks._space.cluster, tasks._space.topic_of(send)
        record: Wire = {"value": send.value, "key": send.key, "headers": send.headers}
        is_everywhere = "priority" not in self._options if timing is None else "at" not in timing
        changes = Transaction(encoder=cluster.encoder) if txn is None else txn
        for other in tasks._space.topics if is_everywhere else [topic]:
            for one in names if timing is None else [name]:
                changes.unschedule(other, one)
        if timing is not None:
            changes.schedule(topic, name, **timing, **record)

        async def put() -> None:
            with cluster.one_deadline():
                await tasks._set_up_to_send()
                if txn is not None or tasks._inline is not None:
                    return
                if is_everywhere:
                    # A token may cover only one priority, and the topic of another may be deleted.
                    with unless("forbidden", "topic_not_found"):
                        await store(cluster, changes)
                        return
                if timing is None:
                    for one in names:
                        await _schedules.cancel(cluster, topic, one)
                else:
                    await _schedules.put(cluster, topic, name, **timing, **record)

        return put()

    def _throttle(self, id: Id, period: Duration, args: Any, kwargs: Wire) -> Any:
        self._check_untimed("A throttle")
        if self._txn is not None:
            raise TypeError("A throttle is a transaction of its own, and takes no txn or outbox")
        tasks, space, seconds = self._tasks, self._tasks._space, seconds_of(period)
        send = self._prepare(args, kwargs, id=checked_id(id), delay=seconds)
        if tasks._inline is not None:
            return tasks._send(send, None)
        key, txn = throttle_key(space.name, send.name, send.id), Transaction(space.tracing)
        txn.expect(key, 0).put(key, 1, ttl=max(seconds, 0.001))

        async def begin() -> bool:
            with space.cluster.one_deadline(), unless("cas_mismatch"):
                await tasks._set_up_for(send)
                await store(space.cluster, txn)
                return True
            return False

        def enlist(send: Prepared[Any]) -> Later[bool]:
            tasks._enlist(send, txn)
            return begin()

        return tasks._hooked(send, enlist)


class Task(_Task[P, R_co, None]):
    """A function that workers run by its name."""

    @overload
    def send(self: Task[P, Later[T]], /, *args: P.args, **kwargs: P.kwargs) -> Handle[T]: ...
    @overload
    def send(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R_co]: ...
    def send(self, /, *args: Any, **kwargs: Any) -> Any:
        """Returns when the task is durable. Its arguments travel as JSON."""
        return self._tasks._send(self._prepare(args, kwargs), self._txn)

    def throttle(self, id: Id, period: Duration, /, *args: P.args, **kwargs: P.kwargs) -> bool:
        """Runs the task once, `period` after the first call. Returns whether this was the first."""
        return bool(self._throttle(id, period, args, kwargs))

    def cancel(self, id: Id) -> bool:
        """Cancels the sends and timers of an id, in all priorities. Returns whether it had any."""
        return bool(self._tasks._do(self._tasks._cancel(self.name, id)))

    def state(self, id: Id) -> State:
        """Whether a task of this id runs or waits, or else its newest stored outcome."""
        return cast("State", self._tasks._do(self._tasks._state(self.name, id)))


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

    async def throttle(
        self, id: Id, period: Duration, /, *args: P.args, **kwargs: P.kwargs
    ) -> bool:
        """Runs the task once, `period` after the first call. Returns whether this was the first."""
        return bool(await self._throttle(id, period, args, kwargs))

    async def cancel(self, id: Id) -> bool:
        """Cancels the sends and timers of an id, in all priorities. Returns whether it had any."""
        return bool(await self._tasks._do(self._tasks._cancel(self.name, id)))

    async def state(self, id: Id) -> State:
        """Whether a task of this id runs or waits, or else its newest stored outcome."""
        return cast("State", await self._tasks._do(self._tasks._state(self.name, id)))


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

    def _do_hooked(self, send: Prepared[Any], act: Callable[[Prepared[Any]], Later[Any]]) -> Any:
        raise NotImplementedError

    def _hooked(self, send: Prepared[Any], act: Callable[[Prepared[Any]], Later[Any]]) -> Any:
        """Without hooks, `act` begins at the call, even if its result is awaited later."""
        return self._do_hooked(send, act) if self._space.hooks.of_sends else self._do(act(send))

    def around_send(self, hook: SendHook) -> SendHook:
        """Adds a hook around each send: it yields once, or returns a context manager."""
        self._space.hooks.of_sends.append(manager_of(hook))
        return hook

    def around_run(self, hook: RunHook) -> RunHook:
        """Adds such a hook around each handler and `on_dead`, in their own thread or task."""
        self._space.hooks.of_runs.append(manager_of(hook))
        return hook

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

    async def _set_up_for(self, send: Prepared[Any]) -> None:
        if self._inline is None:
            await self._space.set_up_to_send()
            await self._space.retention[send.priority].check(send.due_in)

    async def _apply(self, verb: Callable[[Space], Later[T]], if_inline: T) -> T:
        await self._set_up_to_send()
        return await verb(self._space) if self._inline is None else if_inline

    async def _apply_in_time(self, verb: Callable[[Space], Later[T]], if_inline: T) -> T:
        """For a verb whose work does not grow with the backlog."""
        with self._space.cluster.one_deadline():
            return await self._apply(verb, if_inline)

    async def _cancel(self, name: str, id: Id) -> bool:
        which = checked_name(name), checked_id(id)
        return await self._apply(lambda space: verbs.cancel(space, *which), False)

    async def _state(self, name: str, id: Id) -> State:
        which = checked_name(name), checked_id(id)
        for place, run in reversed(list((self._inline or {}).items())):
            if (place.name, place.id) == which:
                return run.status.state
        return await self._apply(lambda space: verbs.state(space, *which), "ended")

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


class Tasks(_Tasks[Worker], Board):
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
        if isinstance(txn, _Through) and self._inline is not None:
            self.send_many([send])
            return None
        with self._space.hooks.sending([send]) as [send]:
            if isinstance(txn, _Through):
                self._space.retention[send.priority].compare(send.due_in)
                self._outbox.produce(
                    txn.db, self._space.topic_of(send), send.value, **_row_of(send)
                )
            else:
                self._do(self._set_up_for(send))
                self._enlist(send, txn)
        return None

    def _do_hooked(self, send: Prepared[Any], act: Callable[[Prepared[Any]], Later[T]]) -> T:
        with self._space.hooks.sending([send]) as [send]:
            return self._do(act(send))

    def send_many(self, sends: Iterable[Prepared[T]]) -> list[Handle[T]]:
        """Sends up to 1,000 tasks of a priority in one request. It is not atomic."""
        space, sends = self._space, _listed(sends)
        with space.hooks.sending(sends) as sends, ExitStack() as spans:
            if self._inline is not None:
                return [Handle(space, run) for run in _at_once(self._run_inline(sends, _call))]
            places = self._do(space.send(sends, space.encode(sends, spans)))
        return [Handle(space, place) for place in places]

    def handle(self, text: str) -> Handle[Any]:
        """Rebuilds a handle from its string."""
        return Handle(self._space, self._sent(text))

    def setup(self) -> None:
        """Creates the queues, as the first send or worker does. It needs `admin`."""
        self._do(self._set_up())

    def cancel(self, name: str, id: Id) -> bool:
        """Cancels the sends and timers of an id, in all priorities. Returns whether it had any."""
        return self._do(self._cancel(name, id))

    def state(self, name: str, id: Id) -> State:
        """Whether a task of this id runs or waits, or else its newest stored outcome."""
        return self._do(self._state(name, id))

    def counts(self) -> TaskCounts:
        return self._do(self._apply_in_time(verbs.counts, TaskCounts()))

    def pause(self) -> None:
        """No worker gets a task until `resume`. Those that have begun go on."""
        self._do(self._apply_in_time(verbs.pause, None))

    def resume(self) -> None:
        self._do(self._apply_in_time(verbs.resume, None))

    def empty(self) -> int:
        """Drops waiting and delayed tasks and debounces, and counts them. Schedules stay."""
        return self._do(self._apply(verbs.empty, 0))

    def _ask(self, verb: Verb[T], if_inline: T) -> T:
        return self._do(self._apply(verb, if_inline))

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


class AsyncTasks(_Tasks[AsyncWorker], AsyncBoard):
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
        if isinstance(txn, _Through) and self._inline is not None:
            await self.send_many([send])
            return None
        with self._space.hooks.sending([send]) as [send]:
            if isinstance(txn, _Through):
                self._space.retention[send.priority].compare(send.due_in)
                await self._outbox.produce(
                    txn.db, self._space.topic_of(send), send.value, **_row_of(send)
                )
            else:
                await self._do(self._set_up_for(send))
                self._enlist(send, txn)
        return None

    async def _do_hooked(self, send: Prepared[Any], act: Callable[[Prepared[Any]], Later[T]]) -> T:
        with self._space.hooks.sending([send]) as [send]:
            return await self._do(act(send))

    async def send_many(self, sends: Iterable[Prepared[T]]) -> list[AsyncHandle[T]]:
        """Sends up to 1,000 tasks of a priority in one request. It is not atomic."""
        space, sends = self._space, _listed(sends)
        with space.hooks.sending(sends) as sends, ExitStack() as spans:
            if self._inline is not None:
                return [AsyncHandle(space, run) for run in await self._run_inline(sends, _await)]
            places = await self._do(space.send(sends, space.encode(sends, spans)))
        return [AsyncHandle(space, place) for place in places]

    def handle(self, text: str) -> AsyncHandle[Any]:
        """Rebuilds a handle from its string."""
        return AsyncHandle(self._space, self._sent(text))

    async def setup(self) -> None:
        """Creates the queues, as the first send or worker does. It needs `admin`."""
        await self._do(self._set_up())

    async def cancel(self, name: str, id: Id) -> bool:
        """Cancels the sends and timers of an id, in all priorities. Returns whether it had any."""
        return await self._do(self._cancel(name, id))

    async def state(self, name: str, id: Id) -> State:
        """Whether a task of this id runs or waits, or else its newest stored outcome."""
        return await self._do(self._state(name, id))

    async def counts(self) -> TaskCounts:
        return await self._do(self._apply_in_time(verbs.counts, TaskCounts()))

    async def pause(self) -> None:
        """No worker gets a task until `resume`. Those that have begun go on."""
        await self._do(self._apply_in_time(verbs.pause, None))

    async def resume(self) -> None:
        await self._do(self._apply_in_time(verbs.resume, None))

    async def empty(self) -> int:
        """Drops waiting and delayed tasks and debounces, and counts them. Schedules stay."""
        return await self._do(self._apply(verbs.empty, 0))

    async def _ask(self, verb: Verb[T], if_inline: T) -> T:
        return await self._do(self._apply(verb, if_inline))

    def work(self, **options: Unpack[TaskWorkOptions]) -> AsyncWorker:
        """Starts a worker. Coroutines run on this event loop, and functions in threads."""
        return self._work(asyncio.get_running_loop(), options)


async def _await(function: Callable[..., object], /, *args: object, **kwargs: object) -> object:
    if inspect.iscoroutinefunction(function):
        return await function(*args, **kwargs)
    result = await asyncio.to_thread(function, *args, **kwargs)
    return await result if inspect.isawaitable(result) else result
