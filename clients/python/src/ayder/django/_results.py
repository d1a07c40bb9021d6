"""What is stored of a task, and how it becomes Django's `TaskResult`."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import datetime, timezone
from traceback import format_exception
from typing import Any, NamedTuple

from django.conf import settings

from .._records import Message, Wire
from ._framework import base

# With these lengths an id has fewer than 64 characters, as Django promises.
QUEUE_NAME = r"[A-Za-z0-9_.-]{1,28}"
TOKEN = r"[0-9a-f]{0,16}"
_ID = re.compile(rf"({QUEUE_NAME})-([hnl])([0-9a-f]{{1,4}})-([0-9a-f]{{1,11}})-({TOKEN})")
_PRIORITIES = {"h": "high", "n": "normal", "l": "low"}
TRACEBACK_CHARS_MAX = 8000
ERRORS_MAX = 10


class Place(NamedTuple):
    """Where a task is. Its string is the id of its result."""

    queue: str
    priority: str
    partition: int
    offset: int
    token: str
    """Random. An id in a URL must not lead to its neighbours, nor to a task of a later topic."""

    def __str__(self) -> str:
        return f"{self.queue}-{self.priority[0]}{self.partition:x}-{self.offset:x}-{self.token}"

    @staticmethod
    def parse(text: object) -> Place | None:
        if not (match := _ID.fullmatch(str(text))):
            return None
        queue, priority, partition, offset, token = match.groups()
        return Place(queue, _PRIORITIES[priority], int(partition, 16), int(offset, 16), token)


@dataclass
class Call:
    """A task as it was enqueued. All times are seconds since 1970."""

    path: str
    enqueued_at: float
    args: list[Any]
    kwargs: Wire
    priority: int
    run_after: float | None
    token: str

    @staticmethod
    def of(record: Message) -> Call:
        """Raises ValueError for a record that no `enqueue` could have written."""
        sign = {"high": 1, "low": -1}.get(record.topic.rpartition(".")[2], 0)
        fields: Wire = {"args": [], "kwargs": {}, "priority": sign, "run_after": None, "token": ""}
        value = record.json() if record.value else {}
        if not isinstance(value, dict) or value.keys() - fields.keys():
            raise ValueError(f"its value must be an object with only {', '.join(fields)}")
        call = Call(record.headers.get("task", ""), record.timestamp.timestamp(), **fields | value)
        if not (isinstance(call.args, list) and isinstance(call.kwargs, dict)):
            raise ValueError("args must be a list, and kwargs an object")
        if not (isinstance(call.priority, int) and abs(call.priority) <= base.TASK_MAX_PRIORITY):
            raise ValueError("priority must be a whole number from -100 to 100")
        if not (isinstance(call.token, str) and re.fullmatch(TOKEN, call.token)):
            raise ValueError("token must have at most 16 hexadecimal digits")
        try:
            _time(call.run_after)
        except (TypeError, ValueError, OverflowError, OSError):
            raise ValueError("run_after must be seconds since 1970") from None
        return call


@dataclass
class History:
    """The attempts of a task so far."""

    worker_ids: list[str] = field(default_factory=list)
    errors: list[tuple[str, str]] = field(default_factory=list)
    started_at: float | None = None
    last_attempted_at: float | None = None
    ended_at: float | None = None
    """When the last attempt ended. None while it runs, and after a crash."""
    is_final: bool = False
    """Whether the last error has failed the task."""
    call: Wire | None = None
    """A copy, if retention may remove the record before the result expires."""

    def add_error(self, error: BaseException) -> None:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        text = "".join(format_exception(error)).encode(errors="replace").decode()
        if len(text) > TRACEBACK_CHARS_MAX:
            half = TRACEBACK_CHARS_MAX // 2
            text = f"{text[:half]}\n…\n{text[-half:]}"
        self.errors = [*self.errors, (path, text)][-ERRORS_MAX:]


def result_of(
    task: Any, place: Place, call: Call, history: History, status: str, value: object = None
) -> Any:
    """A `TaskResult`. `task` is as it was enqueued."""
    result = base.TaskResult(
        task=task,
        id=str(place),
        status=base.TaskResultStatus(status),
        enqueued_at=_time(call.enqueued_at),
        started_at=_time(history.started_at),
        last_attempted_at=_time(history.last_attempted_at),
        finished_at=_time(history.ended_at) if status in ("SUCCESSFUL", "FAILED") else None,
        args=call.args,
        kwargs=call.kwargs,
        backend=task.backend,
        errors=[base.TaskError(exception_class_path=a, traceback=b) for a, b in history.errors],
        worker_ids=list(history.worker_ids),
    )
    # The class is frozen, and has no parameter for it.
    object.__setattr__(result, "_return_value", value)
    return result


def as_enqueued(task: Any, alias: str, place: Place, call: Call) -> Any:
    run_after = _time(call.run_after)
    return task.using(
        backend=alias, queue_name=place.queue, priority=call.priority, run_after=run_after
    )


def _time(seconds: float | None) -> datetime | None:
    zone = timezone.utc if settings.USE_TZ else None
    return None if seconds is None else datetime.fromtimestamp(seconds, zone)
