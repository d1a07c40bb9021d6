"""What a task is: its definition, its record, and its place. The JavaScript client has the same."""

from __future__ import annotations

import inspect
import json
import math
import random
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from time import time
from typing import Any, Generic, Literal, NamedTuple, TypedDict, TypeVar
from urllib.parse import quote, unquote
from uuid import UUID

from .._records import Duration, Encoder, Message, Record, Wire, seconds_of, time_ms
from .._transaction import Transaction, check_names

R_co = TypeVar("R_co", covariant=True)

Priority = Literal["high", "normal", "low"]
Id = str | int | UUID

PRIORITIES: tuple[Priority, ...] = ("high", "normal", "low")
GROUP = "tasks"
# Name and id, percent-encoded, must fit into a key.
ENCODED_CHARS_MAX = 960
NAME_CHARS_MAX = 200
ID_BYTES_MAX = 256
ATTEMPTS_MAX = 998
ATTEMPTS_HEADER = "task-attempts"
HOUR = 3600
DAY = 24 * HOUR


@dataclass(frozen=True)
class DeadTask:
    """What `on_dead` learns of a task that was given up."""

    reason: str
    attempts: int
    id: str | None


class TaskOptions(TypedDict, total=False):
    """How a task runs."""

    name: str
    """By default that of the function."""
    attempts: int
    backoff: Duration
    """The pause after the first attempt. It doubles up to an hour, and has jitter."""
    timeout: Duration | None
    expiry: Duration | None
    """So long after the task was first due, it is dead instead of being begun."""
    result_ttl: Duration | None
    """How long the result is kept. Without it, none is stored."""
    progress_ttl: Duration | None
    """How long its progress is kept after each report. Default: a day."""
    on_dead: Callable[[dict[str, Any], DeadTask, Transaction], object] | None


class SendOptions(TypedDict, total=False):
    """How a task is sent."""

    id: Id | None
    """Sends with one id and priority that wait together run once, with the newest arguments."""
    priority: Priority
    delay: Duration | None
    at: datetime | None
    idempotency_key: str | None
    attempts: int | None
    """In place of those of the task's definition."""


class Definition:
    """A task that this process can run."""

    def __init__(self, function: Callable[..., object], options: TaskOptions) -> None:
        def seconds(
            name: Literal["timeout", "expiry", "result_ttl", "progress_ttl"],
        ) -> float | None:
            duration = options.get(name)
            if duration is not None and seconds_of(duration) == 0:
                raise ValueError(f"{name} must be longer than 0, or None")
            return None if duration is None else seconds_of(duration)

        check_names("A task", options, TaskOptions)
        self.function, self.on_dead = function, options.get("on_dead")
        if not (callable(function) and (self.on_dead is None or callable(self.on_dead))):
            raise TypeError("A task and its on_dead must be functions")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("A task must not be a generator")
        self.name = checked_name(options.get("name", getattr(function, "__name__", "")))
        self.is_async = inspect.iscoroutinefunction(function)
        self.attempts = checked_attempts(options.get("attempts", 5))
        self.backoff = seconds_of(options.get("backoff", 1))
        self.timeout, self.expiry = seconds("timeout"), seconds("expiry")
        self.result_ttl = seconds("result_ttl")
        self.progress_ttl = seconds("progress_ttl")
        self._signature = inspect.signature(function)
        for one in self._signature.parameters.values():
            if one.kind in (one.POSITIONAL_ONLY, one.VAR_POSITIONAL):
                raise TypeError(f"A task gets its arguments by name, which {one} does not allow")

    def arguments(self, args: tuple[object, ...], kwargs: Wire) -> Wire:
        """The arguments of a call by name. Raises TypeError as the call would."""
        self._signature.bind(*args, **kwargs)
        return dict(zip(self._signature.parameters, args, strict=False)) | kwargs

    def attempts_of(self, job: Message) -> int:
        """Those that its sender has chosen, or else the task's."""
        return min(number_of(job, ATTEMPTS_HEADER) or self.attempts, ATTEMPTS_MAX)

    def pause_after(self, attempt: int) -> float:
        doubled = math.ldexp(self.backoff, min(attempt - 1, 64))
        return min(doubled, max(self.backoff, HOUR)) * random.uniform(0.5, 1)


def checked_attempts(attempts: object) -> int:
    if type(attempts) is not int or not 1 <= attempts <= ATTEMPTS_MAX:
        raise ValueError(f"attempts must be a whole number from 1 to {ATTEMPTS_MAX}")
    return attempts


def is_name(name: str) -> bool:
    return 1 <= len(name) <= NAME_CHARS_MAX and "/" not in name


def checked_name(name: object) -> str:
    if not isinstance(name, str) or not is_name(name):
        raise ValueError(f"A task's name has 1 to {NAME_CHARS_MAX} characters and no /: {name!r}")
    return name


def checked_id(id: object) -> str:
    if isinstance(id, bool) or not isinstance(id, Id):
        raise TypeError(f"An id must be a str, an int or a UUID, not {id!r}")
    if not 1 <= len(str(id).encode()) <= ID_BYTES_MAX:
        raise ValueError(f"An id must have 1 to {ID_BYTES_MAX} bytes")
    return str(id)


def checked_options(options: SendOptions) -> SendOptions:
    check_names("A send", options, SendOptions)
    if options.get("priority", "normal") not in PRIORITIES:
        raise ValueError(f"priority must be high, normal or low, not {options.get('priority')!r}")
    if options.get("delay") is not None and options.get("at") is not None:
        raise TypeError("A send takes delay or at, not both")
    return options


class Prepared(Generic[R_co]):
    """A send that has not been made yet, for `send_many`."""

    def __init__(
        self, name: str, args: Mapping[str, object], options: SendOptions, encoder: Encoder
    ) -> None:
        if not isinstance(args, Mapping):
            raise TypeError(f"The arguments of a task must be a dict, not {args!r}")
        self.name = checked_name(name)
        self.priority = checked_options(options).get("priority", "normal")
        self.id = None if (id := options.get("id")) is None else checked_id(id)
        if len(quote(name + (self.id or ""), safe="!'()*")) > ENCODED_CHARS_MAX:
            raise ValueError(f"Name and id have over {ENCODED_CHARS_MAX} characters when encoded")
        self.key = None if self.id is None else f"{name}/{self.id}"
        self.value = encoder(dict(args)).decode()
        self.headers = {"task": name}
        if (attempts := options.get("attempts")) is not None:
            self.headers[ATTEMPTS_HEADER] = str(checked_attempts(attempts))
        self._at_ms = at = time_ms(options.get("at"))
        if at is not None:
            self.headers["not-before-ms"] = str(max(0, at))
        self.delay = None if (delay := options.get("delay")) is None else seconds_of(delay)
        self.idempotency_key = options.get("idempotency_key")

    @property
    def due_in(self) -> float:
        return self.delay or (self._at_ms / 1000 - time() if self._at_ms else 0)

    def record(self) -> Record:
        return Record(
            self.value,
            self.key,
            headers=self.headers,
            delay=self.delay,
            idempotency_key=self.idempotency_key,
        )


class Place(NamedTuple):
    """Where one send of a task is stored."""

    space: str
    priority: str
    partition: int
    name: str
    id: str | None
    offset: int

    @staticmethod
    def parse(space: str, text: str) -> Place:
        pattern = r"/(high|normal|low)/([0-9]{1,4})/([^/]+)/([^/]*)/([0-9]{1,16})"
        if not (found := re.fullmatch(re.escape(space) + pattern, text)):
            raise ValueError(f"{text!r} is no handle of a task of {space}")
        priority, partition, name, id, offset = found.groups()
        return Place(
            space, priority, int(partition), unquote(name), unquote(id) or None, int(offset)
        )

    @staticmethod
    def locate(space: str, text: str) -> Place:
        """Also takes an address, which tells no name."""
        if found := re.fullmatch(r"(high|normal|low):(?:([0-9]{1,3}):)?([0-9]{1,15})", text):
            return Place(space, found[1], int(found[2] or 0), "", None, int(found[3]))
        return Place.parse(space, text)

    @property
    def address(self) -> str:
        partition = f"{self.partition}:" if self.partition else ""
        return f"{self.priority}:{partition}{self.offset}"

    @property
    def error_key(self) -> str:
        """Sends of one id share the key of their last error, since one can replace the other."""
        return f"{self.space}.results/e/{self.stem}{self.offset if self.id is None else ''}"

    @property
    def topic(self) -> str:
        return f"{self.space}.{self.priority}"

    @property
    def stem(self) -> str:
        return f"{self.priority}/{self.partition}/{encoded(self.name, self.id)}/"

    def key(self, kind: Literal["r", "p"]) -> str:
        """The key of its outcome (r) or its progress (p)."""
        return f"{self.space}.results/{kind}/{self.stem}{self.offset:016d}"

    def __str__(self) -> str:
        return f"{self.space}/{self.stem}{self.offset}"


def encoded(name: str, id: str | None) -> str:
    """`NAME/ID` as a part of a key."""
    return "/".join(quote(part, safe="!'()*") for part in (name, id or ""))


def throttle_key(space: str, name: str, id: str | None) -> str:
    return f"{space}.results/t/{encoded(name, id)}"


def timers_of(key: str) -> tuple[str, str]:
    """The names of an id's schedule and of its debounce, which must not replace each other."""
    return key, f"/{key}"


def error_outcome(code: str, message: str) -> Wire:
    return {"error": {"code": code, "message": message}}


def _refuse(constant: str) -> None:
    raise ValueError(constant)


_decode = json.JSONDecoder(parse_constant=_refuse).decode


def arguments_of(message: Message) -> Wire | None:
    """None if the value is no JSON object."""
    try:
        args = _decode(message.value.decode() or "{}")
    except (ValueError, RecursionError):
        return None
    return args if isinstance(args, dict) else None


def id_of(message: Message, name: str) -> str | None:
    """None if there is no key, or one that is not `NAME/ID`."""
    if message.key_bytes is None:
        return None
    head, _, id = message.key_bytes.partition(b"/")
    try:
        return id.decode() if head.decode() == name and 1 <= len(id) <= ID_BYTES_MAX else None
    except ValueError:
        return None


def number_of(message: Message, header: str) -> int | None:
    text = message.headers.get(header, "")
    return int(text) if text and re.fullmatch("[0-9]{1,16}", text) else None
