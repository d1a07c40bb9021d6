"""Runs the tasks of one queue, and records each attempt as Django describes it."""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from secrets import token_hex
from time import time
from typing import Any

from .._errors import AyderError
from .._job import Job
from .._log import log
from .._records import Wire, dumps
from .._running import Worker
from .._tasks.worker import TaskWorkOptions
from ._coroutines import call_task
from ._framework import base, normalize_json, signals
from ._lookup import find_task
from ._results import Call, History, Place, as_enqueued, result_of
from ._store import Store

# A key holds 1 MiB, and the history shares it.
VALUE_BYTES_MAX = 900_000
LOST = "Its attempt has not ended: its time was over, or its worker has crashed or stopped"


class Runner:
    def __init__(self, store: Store, sender: type, alias: str, queue: str) -> None:
        self._store, self._sender, self._alias, self._queue = store, sender, alias, queue
        self.tasks = store.new_tasks(queue)
        self._id = f"{socket.gethostname()[:40]}:{os.getpid()}:{token_hex(4)}"

    def work(self, options: TaskWorkOptions) -> Worker:
        return self.tasks.work(**(options | {"resolve": self.resolve}))

    def resolve(self, path: str) -> Any:
        if (task := find_task(path)) is None:
            return None
        return self.tasks.task(lambda **_: self._run(task), name=path, **self._store.task_options)

    def _run(self, task: Any) -> Wire | None:
        store, job = self._store, self.tasks.current.job
        try:
            call = Call.of(job)
        except ValueError as error:
            job.reject(f"Not a task: {error}")
            return None
        priority = job.topic.rpartition(".")[2]
        place = Place(self._queue, priority, job.partition, job.offset, call.token)
        task = as_enqueued(task, self._alias, place, call)
        history = self._begin(job, place, call)

        def tell(signal: Any, status: str, value: object = None) -> Any:
            result = result_of(task, place, call, history, status, value)
            # A receiver's failure must not run the task again.
            signal.send_robust(self._sender, task_result=result)
            return result

        result, has_returned = tell(signals.task_started, "RUNNING"), False
        is_kept = store.result_seconds is not None
        context = [base.TaskContext(task_result=result)] if task.takes_context else []
        try:
            value = call_task(task, *context, *result.args, **result.kwargs)
            has_returned = True
            if (size := len(dumps(value := normalize_json(value)))) > VALUE_BYTES_MAX and is_kept:
                raise ValueError(f"The result has {size} bytes, more than {VALUE_BYTES_MAX}")
        except BaseException as error:
            # After a time limit or a lost lease, the history may be another attempt's.
            if job.aborted.is_set():
                raise
            history.ended_at = time()
            history.is_final = has_returned or job.attempt >= store.attempts
            history.add_error(error)
            store.keep(place, history)
            if history.is_final:
                job.reject(error)
                tell(signals.task_finished, "FAILED")
            else:
                job.retry(error)
                log.error("Task id=%s path=%s is tried again", place, call.path, exc_info=error)
            return None
        history.ended_at = time()
        if not job.aborted.is_set():
            tell(signals.task_finished, "SUCCESSFUL", value)
        if is_kept and history.call is None:
            self.tasks.current.txn.delete(store.history_key(place))
        return {"value": value, "history": vars(history) | {"call": None}, "token": call.token}

    def _begin(self, job: Job, place: Place, call: Call) -> History:
        store, history, now = self._store, History(), time()
        if job.attempt > 1 and store.result_seconds is not None:
            with suppress(AyderError):
                history = store.history(place)
        if history.worker_ids and history.ended_at is None:
            history.errors.append(("ayder.AyderError", LOST))
        # Django counts the attempts by these ids, and earlier ones may not have been stored.
        history.worker_ids += [self._id] * max(1, job.attempt - len(history.worker_ids))
        history.started_at, history.last_attempted_at = history.started_at or now, now
        history.ended_at, history.is_final = None, False
        record_ends_at = call.enqueued_at + store.record_seconds(place)
        if (
            now + store.history_seconds > record_ends_at
            and len(job.value or b"") <= VALUE_BYTES_MAX
        ):
            history.call = vars(call)
        store.keep(place, history)
        return history
