"""A job as its handler and its worker see it, and the options of a worker."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Mapping, Sequence
from time import monotonic
from typing import Literal, TypeAlias, TypedDict

from ._errors import failure_of
from ._queues import QueueSettings
from ._records import Duration, Message, Wire, given, ms_of
from ._service import Attempt
from ._waiting import Event

DELAY_MS_MAX = 2_592_000_000
TOPICS_MAX = 100
WEIGHT_MAX = 1000

QueueTopics: TypeAlias = str | Sequence[str] | Mapping[str, int]
"""One topic, topics in strict order, or topics with their weights."""
Verdict = tuple[Literal["ack", "retry", "release", "reject"], Wire]
RELEASE: Verdict = ("release", {})


class Job(Message):
    """A job. `retry`, `reject` and `release` take effect when the handler ends; the last counts."""

    stopping: threading.Event
    """Set when the worker is asked to stop. It still waits for the handler."""

    def __init__(self, topic: str, wire: Wire) -> None:
        super().__init__(topic, wire)
        self.attempt: int = wire["attempt"]
        """How often the job was handed out, now included."""
        self.has_expired: bool = wire.get("expired", False)
        """Whether its last attempt ended by expiry, as in a crash."""
        self.is_redriven: bool = wire.get("redriven", False)
        self.aborted = Event()
        """Set when it is cancelled, its lease is lost or its time is over."""
        self.is_cancelled = False
        self._verdict: Verdict | None = None
        # How the attempt went, for the log of the command.
        self._seconds = 0.0
        self._reason: str | None = None

    def retry(self, reason: object = "", *, delay: Duration | None = None) -> None:
        """Fails this attempt. The next one comes after `delay`, or after the queue's backoff."""
        self._verdict = ("retry", failure_of(reason) | given(delay_ms=delay_ms_of(delay)))

    def reject(self, reason: object = "") -> None:
        """Gives the job up at once: it is dead."""
        self._verdict = ("reject", failure_of(reason))

    def release(self, *, delay: Duration | None = None) -> None:
        """Gives the job back, for now or for after `delay`. This does not count as an attempt."""
        self._verdict = ("release", given(delay_ms=delay_ms_of(delay) or None))


def delay_ms_of(delay: Duration | None) -> int | None:
    ms = ms_of(delay)
    return ms and min(ms, DELAY_MS_MAX)


class WorkOptions(TypedDict, total=False):
    """How a worker works."""

    concurrency: int
    queue: QueueSettings | Literal[False]
    """Settings that each queue gets at the start. False: a missing queue is an error."""
    lease: Duration
    timeout: Duration | None
    prefetch: int
    until_empty: bool
    stop_timeout: Duration | None
    """The time limit of a stop that has none of its own, as by a signal."""
    on_error: Callable[[BaseException, Job | None], object] | None
    """Gets what a handler raises, and failed calls, in the place of the logger."""
    on_settled: Callable[[Job, str], object] | None
    """Gets each job whose handler has run, with the node's answer, such as `acked`."""


def weights_of(topics: QueueTopics) -> dict[str, int | None]:
    """The topics of a worker, in their order. None: it has no weights."""
    if not isinstance(topics, Sequence | Mapping):
        raise TypeError(f"work takes a topic, a list of topics or a dict of weights: {topics!r}")
    names = [topics] if isinstance(topics, str) else list(topics)
    if not all(isinstance(name, str) for name in names):
        raise TypeError(f"A topic must be a str: {topics!r}")
    if not 1 <= len(set(names)) == len(names) <= TOPICS_MAX:
        raise ValueError(f"work takes 1 to {TOPICS_MAX} topics, each once")
    if not isinstance(topics, Mapping):
        return dict.fromkeys(names)
    if not all(type(it) is int and 1 <= it <= WEIGHT_MAX for it in topics.values()):
        raise ValueError(f"A weight must be a whole number from 1 to {WEIGHT_MAX}")
    return dict(topics)


class Hold:
    """What a worker knows about one lease."""

    def __init__(self, topic: str, rank: int, wire: Wire, renewed: float) -> None:
        self.job = Job(topic, wire)
        self.rank = rank
        """The place of its queue in a strict order: 0 is the highest."""
        self.lease: str = wire["lease"]
        self.arrived = monotonic()
        self.renewed = renewed
        self.deadline = self.arrived + wire.get("timeout_ms", math.inf) / 1000
        self.grace_limit = self.deadline
        """No grace goes beyond this: the queue's limit ends the lease, and a stop its worker."""
        self.attempt: Attempt | None = None
        self.verdict: Verdict | None = None
        """Final. What the handler decides after the worker has ended the attempt does not count."""
        self.is_over = False
        self.is_lapsed = False
        """Whether no node has confirmed the lease for its whole length."""

    def cut(self, verdict: Verdict, error: BaseException) -> None:
        if self.attempt is not None and self.attempt.cut(error):
            self.verdict = verdict

    def lose(self, is_cancelled: bool) -> None:
        """Tells the handler that the node has refused an extension."""
        self.is_over, self.job.is_cancelled = True, is_cancelled
        self.job.aborted.set()
        if is_cancelled and self.attempt is not None:
            self.attempt.interrupt()

    @property
    def is_postponed(self) -> bool:
        return self.verdict is not None and self.verdict[0] == "release" and bool(self.verdict[1])
