"""The application's hooks around each send and each run. The first is the outermost."""

from __future__ import annotations

import asyncio
import inspect
import json
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from contextvars import copy_context
from copy import copy
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar

from .._job import Job
from .._transaction import Transaction
from .definition import Prepared, Priority

T = TypeVar("T")
Hook = Callable[[T], AbstractContextManager[object] | Iterator[object]]
Manager = Callable[[T], AbstractContextManager[object]]


@dataclass(frozen=True)
class SendInfo:
    """What a hook of `around_send` gets."""

    name: str
    id: str | None
    priority: Priority
    args: dict[str, Any]
    headers: dict[str, str]
    """What the hook adds travels with the task. It cannot change `task`."""


@dataclass(frozen=True)
class RunInfo:
    """What a hook of `around_run` gets."""

    name: str
    id: str | None
    args: dict[str, Any]
    job: Job
    txn: Transaction
    is_on_dead: bool


def manager_of(hook: Hook[T]) -> Manager[T]:
    inner = inspect.unwrap(hook)
    if (
        not callable(hook)
        or inspect.iscoroutinefunction(inner)
        or inspect.isasyncgenfunction(inner)
    ):
        raise TypeError("A hook must yield once or return a context manager, and not be async")

    def manager(info: T) -> Any:
        made = hook(info)
        return contextmanager(lambda: made)() if inspect.isgenerator(made) else made

    return manager


def _enter(hooks: list[Manager[T]], info: T) -> ExitStack:
    """No hook can suppress an error: a failed task would succeed with half of its transaction."""

    def leave(manager: AbstractContextManager[Any], *failure: Any) -> None:
        manager.__exit__(*failure)

    with ExitStack() as stack:
        for hook in hooks:
            (manager := hook(info)).__enter__()
            stack.push(partial(leave, manager))
        return stack.pop_all()


class Hooks:
    def __init__(self) -> None:
        self.of_sends: list[Manager[SendInfo]] = []
        self.of_runs: list[Manager[RunInfo]] = []

    @contextmanager
    def sending(self, sends: list[Prepared[T]]) -> Iterator[list[Prepared[T]]]:
        """Yields the sends with the headers that the hooks have added."""
        with ExitStack() as stack:
            yield (
                [self._begin(it, stack, len(sends) > 1) for it in sends] if self.of_sends else sends
            )

    def _begin(self, send: Prepared[T], stack: ExitStack, is_batch: bool) -> Prepared[T]:
        info = SendInfo(send.name, send.id, send.priority, json.loads(send.value), {**send.headers})
        # The sends of a batch are open together, but one's span is not the parent of the next.
        run: Any = copy_context().run if is_batch else lambda function, *args: function(*args)
        entered = run(_enter, self.of_sends, info)
        stack.push(lambda *failure: run(entered.__exit__, *failure))
        send = copy(send)
        send.headers = info.headers | {"task": send.name}
        return send

    def running(self, function: Callable[[], Any], info: RunInfo) -> Callable[[], Any]:
        """Wraps a handler. A coroutine function stays one."""
        if not self.of_runs:
            return function

        async def on_loop() -> object:
            with _enter(self.of_runs, info):
                return await function()

        def in_thread() -> object:
            context = copy_context()

            # A decorator can hide a coroutine. The hooks then stay open until that has ended.
            async def later(result: Awaitable[object], stack: ExitStack) -> object:
                with stack:
                    return await context.run(lambda: asyncio.ensure_future(result))

            with ExitStack() as stack:
                entered = context.run(lambda: _enter(self.of_runs, info))
                stack.push(lambda *failure: context.run(entered.__exit__, *failure))
                result = context.run(function)
                return later(result, stack.pop_all()) if inspect.isawaitable(result) else result

        return on_loop if inspect.iscoroutinefunction(function) else in_thread
