"""The backend that `TASKS` names: enqueues tasks, reads their results, and starts workers."""

from __future__ import annotations

import re
from secrets import token_hex
from time import time
from typing import TYPE_CHECKING, Any

from django.core.exceptions import ImproperlyConfigured

from .._errors import AyderError
from .._records import Wire
from .._running import Worker
from .._tasks.definition import Priority, is_name
from .._tasks.outcomes import TaskStatus
from .._tasks.worker import TaskWorkOptions
from ._framework import BaseTaskBackend, InvalidTask, exceptions, normalize_json, signals
from ._lookup import find_task
from ._results import QUEUE_NAME, Call, History, Place, as_enqueued, result_of
from ._runner import Runner
from ._store import Store

if TYPE_CHECKING:
    from typing_extensions import Unpack

# Django makes a backend for each thread, and under ASGI for each request. They share a client.
_stores: dict[str, tuple[Wire, Store]] = {}


class AyderBackend(BaseTaskBackend):  # type: ignore[misc]
    """Keeps each queue in the tasks `PREFIX.QUEUE`."""

    supports_defer = True
    supports_async_task = True
    supports_priority = True
    supports_get_result = True

    def __init__(self, alias: str, params: Wire) -> None:
        super().__init__(alias, params)
        if alias not in _stores or _stores[alias][0] is not params:
            try:
                _stores[alias] = params, Store(self.options)
            except (TypeError, ValueError) as error:
                raise ImproperlyConfigured(f"The OPTIONS of TASKS[{alias!r}]: {error}") from error
        self._store = _stores[alias][1]
        self.supports_get_result = self._store.result_seconds is not None

    def check_queue(self, name: str) -> None:
        if not re.fullmatch(QUEUE_NAME, name):
            raise InvalidTask(f"A queue's name has 1 to 28 letters, digits, _, . or -: {name!r}")
        if self.queues and name not in self.queues:
            raise InvalidTask(f"The queue {name!r} is not in QUEUES")

    def validate_task(self, task: Any) -> None:
        super().validate_task(task)
        self.check_queue(task.queue_name)

    def enqueue(self, task: Any, args: Any, kwargs: Wire) -> Any:
        """Returns when the task is durable. It is no part of the database's transaction."""
        self.validate_task(task)
        path = task.module_path
        if not is_name(path) or getattr(find_task(path), "func", None) is not task.func:
            raise InvalidTask(f"A worker cannot find a Task at {path}: use @task in a module")
        level: Priority = "high" if task.priority > 0 else "low" if task.priority else "normal"
        # Without USE_TZ it is naive, and in TIME_ZONE, which Django makes the process's zone.
        at = task.run_after and task.run_after.astimezone()
        value = {
            "args": normalize_json(args),
            "kwargs": normalize_json(kwargs),
            "priority": int(task.priority),
            "run_after": at and at.timestamp(),
            "token": token_hex(8),
        }
        call = Call(path, time(), **value)
        sent = self._store.tasks(task.queue_name).send(path, value, priority=level, at=at)._place
        place = Place(task.queue_name, level, sent.partition, sent.offset, call.token)
        result = result_of(task, place, call, History(), "READY")
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        if not self.supports_get_result:
            raise NotImplementedError("With a result_ttl of None, no results are stored")
        place = Place.parse(result_id)
        if place is not None and (not self.queues or place.queue in self.queues):
            try:
                if (result := self._read(place)) is not None:
                    return result
            except AyderError as error:
                if error.code not in ("not_found", "topic_not_found", "partition_not_found"):
                    raise
        raise exceptions.TaskResultDoesNotExist(result_id)

    def _read(self, place: Place) -> Any:
        store = self._store
        # A success deletes the history, so the history is read before the state.
        history = store.history(place)
        call = store.call(place, history)
        if call is None or (task := find_task(call.path)) is None:
            return None
        status = store.status(place, call)
        if status.state == "ended":
            return None
        task = as_enqueued(task, self.alias, place, call)
        if status.error is not None:
            history = store.history(place)
            if not history.is_final:
                history.errors.append(("ayder.AyderError", str(status.error)))
            return result_of(task, place, call, history, "FAILED")
        if status.state == "done":
            stored: Any = status.result
            # A later topic uses the same offset.
            if stored.get("token", call.token) != call.token:
                return None
            history = History(**stored["history"])
            return result_of(task, place, call, history, "SUCCESSFUL", stored["value"])
        return result_of(task, place, call, history, self._status(place, status, history))

    def _status(self, place: Place, status: TaskStatus[Any], history: History) -> str:
        """Of a task without an outcome."""
        if not history.worker_ids:
            return "READY"  # Also if a worker has leased it ahead.
        if status.state == "running":
            return "RUNNING" if history.is_final or history.ended_at is None else "READY"
        if self._store.is_waiting(place):
            return "READY"
        # It has just ended.
        return "FAILED" if history.is_final else "RUNNING"

    def work(self, queue: str, **options: Unpack[TaskWorkOptions]) -> Worker:
        """Starts a worker for one queue in this process, with the options of `tasks.work`."""
        return self._runner(queue).work(options)

    def _runner(self, queue: str) -> Runner:
        self.check_queue(queue)
        return Runner(self._store, type(self), self.alias, queue)
