"""The client of one backend, with its options, and what it keeps in the cluster."""

from __future__ import annotations

import asyncio
import inspect
import math
import re
from contextlib import suppress
from time import monotonic
from typing import Any

from .. import _keys
from .._blocking import Ayder
from .._errors import AyderError
from .._records import Duration, Message, Wire
from .._runtime import runtime
from .._tasks.api import Tasks
from .._tasks.definition import DAY, GROUP, Definition
from .._tasks.definition import Place as Sent
from .._tasks.outcomes import TaskStatus, look
from ._results import Call, History, Place

# The client would repeat a put for its whole timeout while the keys are full.
KEEP_SECONDS = 2
RETENTION_READ_SECONDS = 60
DEFAULTS = {"prefix": "django", "attempts": 1, "backoff": 1, "timeout": None, "result_ttl": DAY}
# `timeout` is that of a task, and Django allows only what JSON can hold.
_CLIENT_OPTIONS = inspect.signature(Ayder).parameters.keys() - {"timeout", "json_default"}


class Store:
    def __init__(self, options: Wire) -> None:
        """Raises TypeError or ValueError for a wrong option. It makes no request."""
        known = _CLIENT_OPTIONS | DEFAULTS.keys() | {"enqueue_timeout"}
        if unknown := options.keys() - known:
            raise TypeError(f"{min(unknown)!r} is none of {', '.join(sorted(known))}")
        settings = {it: options[it] for it in options.keys() & _CLIENT_OPTIONS}
        self.client = self._sender = Ayder(**settings)
        # A web request may give up early, but a worker should outlast a change of leader.
        if (patience := options.get("enqueue_timeout")) is not None:
            try:
                self._sender = Ayder(**settings, timeout=patience)
            except (TypeError, ValueError):
                raise ValueError("enqueue_timeout must be a timedelta or seconds above 0") from None
        own: Any = {it: options.get(it, DEFAULTS[it]) for it in DEFAULTS}
        self.task_options = own
        self._prefix = self.task_options.pop("prefix")
        if not re.fullmatch(r"[\w.-]{1,200}", str(self._prefix), re.ASCII):
            raise ValueError("prefix must have 1 to 200 letters, digits, _, . or -")
        for name in ("backoff", "timeout", "result_ttl"):
            if not isinstance(self.task_options[name], Duration | int | None):
                raise TypeError(f"{name} must be a timedelta or seconds")
        checked = Definition(lambda: None, own)
        self.attempts, self.result_seconds = checked.attempts, checked.result_ttl
        # A history must outlast an attempt, the pause after it, and the stored error.
        self.history_seconds = DAY + sum(
            it or 0 for it in (checked.timeout, checked.backoff, checked.result_ttl)
        )
        self._tasks: dict[str, Tasks] = {}
        # By topic: when to read its retention again, and what it was.
        self._retention: dict[str, tuple[float, float]] = {}

    def tasks(self, queue: str) -> Tasks:
        """For sends, which share one set-up."""
        if queue not in self._tasks:
            self._tasks[queue] = self._sender.tasks(f"{self._prefix}.{queue}")
        return self._tasks[queue]

    def new_tasks(self, queue: str) -> Tasks:
        return self.client.tasks(f"{self._prefix}.{queue}")

    def _topic(self, place: Place) -> str:
        return f"{self._prefix}.{place.queue}.{place.priority}"

    def status(self, place: Place, call: Call) -> TaskStatus[Any]:
        space, cluster = f"{self._prefix}.{place.queue}", self.client._core
        sent = Sent(space, place.priority, place.partition, call.path, None, place.offset)
        return runtime().block(look(cluster, sent), cluster.timeout)

    def is_waiting(self, place: Place) -> bool:
        job = self.client.queues.job(self._topic(place), GROUP, place.partition, place.offset)
        return job.state in ("ready", "delayed")

    def call(self, place: Place, history: History) -> Call | None:
        """Reads the task's record. The queue's view of a job would cut its arguments."""
        topic = self._topic(place)
        query = f"offset={place.offset}&limit=1&encoding=b64&strict=0&consistency=linearizable"
        path = f"/broker/consume/{topic}/{GROUP}/{place.partition}?{query}"
        for wire in self.client.request("GET", path)["messages"]:
            if wire["offset"] == place.offset:
                try:
                    call = Call.of(Message(topic, wire))
                except ValueError:
                    return None
                return call if call.token == place.token else None
        return None if history.call is None else Call(**history.call)

    def record_seconds(self, place: Place) -> float:
        """The age at which retention deletes a task's record. 0 if that is unknown."""
        name = self._topic(place)
        again, seconds = self._retention.get(name, (0, 0))
        if monotonic() >= again:
            cluster, seconds = self.client._core, 0
            read = asyncio.wait_for(cluster.get(f"/broker/topics/{name}"), KEEP_SECONDS)
            with suppress(AyderError, asyncio.TimeoutError):
                topic = runtime().block(read, cluster.timeout)
                own, default = topic["retention"], topic.get("default_retention", {})
                seconds = (own["ttl_ms"] or default.get("ttl_ms") or math.inf) / 1000
            self._retention[name] = (monotonic() + RETENTION_READ_SECONDS, seconds)
        return seconds

    def history_key(self, place: Place) -> str:
        return f"{self._prefix}.{place.queue}.results/django/{place}"

    def history(self, place: Place) -> History:
        entry = self.client.keys.get(self.history_key(place))
        return History() if entry is None else History(**entry.json())

    def keep(self, place: Place, history: History) -> None:
        """A failure to store a history fails no task, and holds it up only briefly."""
        if self.result_seconds is None:
            return
        cluster = self.client._core
        put = _keys.put(cluster, self.history_key(place), vars(history), ttl=self.history_seconds)
        try:
            runtime().block(asyncio.wait_for(put, KEEP_SECONDS), cluster.timeout)
        except (AyderError, asyncio.TimeoutError) as error:
            cluster.warn(f"The state of a task of {place.queue} is not stored: {error!r}")
