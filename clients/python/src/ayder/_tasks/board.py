"""Reads and lists the tasks of a set, as the console does."""

from __future__ import annotations

import json
import re
from base64 import b64decode
from collections.abc import AsyncGenerator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Literal, TypedDict

from .. import _keys
from .._cluster import group_path
from .._errors import unless
from .._records import Wire, time_of
from .._transaction import check_names
from .definition import (
    ENCODED_CHARS_MAX,
    GROUP,
    PRIORITIES,
    Id,
    Place,
    Priority,
    checked_id,
    encoded,
)
from .outcomes import STATES_OF_ERRORS, look, read
from .space import Space

Listed = Literal["waiting", "running", "scheduled", "dead", "finished"]

JOB_STATES = {
    "waiting": "ready",
    "running": "leased",
    "scheduled": "delayed",
    "dead": "dead",
    "finished": "settled",
}
TASK_STATES = {job: task for task, job in JOB_STATES.items()} | {"settled": "ended"}
PAGE_MAX = 1000
OUTCOME_START_BYTES = 64
ERROR_BYTES = 4000
# Headers that its sender has not added.
OF_SEND = re.compile(
    r"task|delay-ms|not-before-ms|trace(parent|state)|redriven_\w+|ayder-schedule(-.*)?"
)
OF_LETTER = re.compile(r"attempts|reason|origin_(topic|partition|offset|group|record|stack_trace)")


class TaskChoice(TypedDict, total=False):
    """Some tasks of a set. What is left out matches all."""

    name: str
    id: Id
    """Needs `name`."""
    priority: Priority
    cause: str
    """Only for dead tasks."""


@dataclass(frozen=True)
class TaskInfo:
    """What is known of a task. A list leaves out the fields from `sent` on."""

    address: str
    handle: str
    name: str
    id: str | None
    priority: str
    state: str
    attempts: int | None
    args: Any
    """None if they are no JSON, or in a list longer than 1,024 bytes."""
    error: str | None
    """Why it is dead, or why its last attempt has failed."""
    cause: str | None
    time: datetime | None
    """When it was sent, or when a dead one died."""
    due: datetime | None
    sent: datetime | None = None
    started: datetime | None = None
    ended: datetime | None = None
    headers: dict[str, str] = field(default_factory=dict)
    progress: Any = None
    result: Any = None


@dataclass(frozen=True)
class TaskPage:
    """A page of tasks. `after` is None on the last."""

    tasks: list[TaskInfo] = field(default_factory=list)
    after: str | None = None


def key_of(choice: TaskChoice) -> str | None:
    return f"{choice['name']}/{checked_id(choice['id'])}" if "id" in choice else None


def _check(state: Listed, choice: TaskChoice) -> None:
    """A wrong or empty part must not make an action take more than was meant."""
    check_names("A choice of tasks", choice, TaskChoice)
    if state not in JOB_STATES:
        raise ValueError(f"The state must be one of {', '.join(JOB_STATES)}")
    for name, value in choice.items():
        if name != "id" and not (isinstance(value, str) and value):
            raise ValueError(f"{name} must be a str that is not empty")
    if choice.get("priority", "normal") not in PRIORITIES:
        raise ValueError(f"priority must be one of {', '.join(PRIORITIES)}")
    if "id" in choice and "name" not in choice:
        raise TypeError("id needs name")


async def _search(space: Space, state: Listed, choice: TaskChoice, **more: object) -> Wire:
    _check(state, choice)
    priorities = [choice["priority"]] if "priority" in choice else ["normal", "high", "low"]
    first, *others = (f"{space.name}.{it}" for it in priorities)
    key = key_of(choice)
    query: Wire = {"state": JOB_STATES[state], "also": ",".join(others) or None, "key_suffix": key}
    query |= {"header": "task", "header_value": choice.get("name"), "cause": choice.get("cause")}
    page: Wire = await space.cluster.get(f"{group_path(first, GROUP)}/search", **query | more)
    # An id can have slashes, so another can end like it.
    return page | {"jobs": [job for job in page["jobs"] if key in (None, job.get("key"))]}


async def jobs_of(space: Space, state: Listed, choice: TaskChoice) -> AsyncGenerator[Wire, None]:
    after = None
    while True:
        page = await _search(space, state, choice, after=after, limit=PAGE_MAX)
        for job in page["jobs"]:
            yield job
        if (after := page["next_after"]) is None:
            return


def place_of(job: Wire) -> Place:
    space, _, priority = job["topic"].rpartition(".")
    name, key = job.get("header_value", ""), job.get("key") or ""
    id = key[len(name) + 1 :] if key.startswith(f"{name}/") else None
    return Place(space, priority, job["partition"], name, id, job["offset"])


def _has_keys(place: Place) -> bool:
    return bool(place.name) and len(encoded(place.name, place.id)) <= ENCODED_CHARS_MAX + 1


def _parsed(text: str | bytes | None) -> Any:
    with suppress(ValueError, RecursionError):
        return json.loads(text or "")


def _time(ms: int | None) -> datetime | None:
    return time_of(ms) if ms else None


def _info_of(job: Wire, state: str) -> TaskInfo:
    place = place_of(job)
    return TaskInfo(
        address=place.address,
        handle=str(place),
        name=place.name,
        id=place.id,
        priority=place.priority,
        state="cancelling" if job.get("cancelled") else TASK_STATES[state],
        attempts=None if state == "settled" else job["attempts"],
        args=_parsed(job.get("value") or "{}"),
        error=job.get("reason") if state == "dead" else None,
        cause=job.get("cause"),
        time=_time(job["timestamp_ms"]),
        due=_time(job.get("until_ms")) if state == "delayed" else None,
    )


async def _starts_of(space: Space, keys: set[str], size: int) -> dict[str, str]:
    """The beginnings of some keys of a set; none if the token may not read them."""
    starts, namespace = {}, f"{space.name}.results"
    with unless("forbidden"):
        for query in _keys.queries_of(key.partition("/")[2] for key in keys):
            page = await space.cluster.get(f"/kv/{namespace}?values=1&value_bytes={size}{query}")
            for one in page["keys"]:
                starts[f"{namespace}/{one['key']}"] = b64decode(one["value"]).decode(
                    errors="ignore"
                )
    return starts


async def _described(space: Space, jobs: list[Wire], state: str) -> list[TaskInfo]:
    """With the outcomes of finished tasks, and the last errors of unfinished ones."""
    tasks = [_info_of(job, state) for job in jobs]
    places = {at: place for at, job in enumerate(jobs) if _has_keys(place := place_of(job))}
    if state == "settled":
        starts = await _starts_of(
            space, {it.key("r") for it in places.values()}, OUTCOME_START_BYTES
        )
        for at, place in places.items():
            if start := starts.get(place.key("r")):
                code = re.match(r'\{"error": ?\{"code": ?"(\w+)"', start)
                ended = STATES_OF_ERRORS.get(code[1], "failed") if code else "done"
                tasks[at] = replace(tasks[at], state=ended)
    elif state != "dead":
        running = int(state == "leased")
        keys = {at: it.error_key for at, it in places.items() if jobs[at]["attempts"] > running}
        errors = await _starts_of(space, set(keys.values()), ERROR_BYTES)
        for at, key in keys.items():
            tasks[at] = replace(tasks[at], error=errors.get(key))
    return tasks


async def page_of(
    space: Space, state: Listed, choice: TaskChoice, limit: int, after: str | None
) -> TaskPage:
    if limit < 1:
        raise ValueError("limit must be at least 1")
    jobs: list[Wire] = []
    while True:
        page = await _search(
            space, state, choice, after=after, limit=min(limit - len(jobs), PAGE_MAX)
        )
        jobs += page["jobs"]
        if (after := page["next_after"]) is None or len(jobs) == limit:
            return TaskPage(await _described(space, jobs, JOB_STATES[state]), after)


async def count(space: Space, state: Listed, choice: TaskChoice) -> int:
    total = 0
    async for _ in jobs_of(space, state, choice):
        total += 1
    return total


async def job_at(space: Space, place: Place) -> Wire | None:
    with unless("not_found"):
        path = f"{group_path(place.topic, GROUP)}/jobs/{place.partition}/{place.offset}"
        return dict(await space.cluster.get(path), topic=place.topic)
    return None


async def _dead_job(space: Space, place: Place, sent_ms: int) -> Wire | None:
    """Nothing leads from a job to its letter, so those since its send are searched."""
    path = f"{group_path(place.topic, GROUP)}/search"
    query = {"state": "dead", "header": "origin_offset", "header_value": place.offset, "limit": 1}
    with unless("forbidden"):
        async for page in _keys.pages(space.cluster, path, **query):
            for job in page["jobs"]:
                if job["partition"] == place.partition:
                    return dict(job, state="dead")
            if page.get("searched_to_ms", sent_ms) < sent_ms:
                break
    return None


async def _record_of(space: Space, job: Wire) -> Wire | None:
    """The record as it was sent. That of a dead task is restored from its letter."""
    topic, at = (f"{space.name}.dead", job["letter"]) if "letter" in job else (job["topic"], job)
    with unless("not_found"):
        path = f"/broker/topics/{topic}/messages/{at['partition']}/{at['offset']}"
        record: Wire = {"key": None, "headers": {}} | (await space.cluster.get(path))["message"]
        if "letter" in job:
            headers = record["headers"]
            record["timestamp_ms"] = int(headers.get("origin_record", "0").split("/")[-1])
            own = (name for name in headers if not OF_LETTER.fullmatch(name))
            record["headers"] = {name.removeprefix("origin_header_"): headers[name] for name in own}
        return record
    return None


async def find(space: Space, address: object) -> Wire | None:
    """The job of a handle or an address, with its whole record and any letter."""
    place = Place.locate(space.name, str(address))
    job = await job_at(space, place)
    if job and job["state"] == "settled":
        job = await _dead_job(space, place, job["timestamp_ms"] or 0) or job
    if job is None or (record := await _record_of(space, job)) is None:
        return None
    job |= {name: record[name] for name in ("key", "value", "headers")}
    job |= {"header_value": record["headers"].get("task", ""), "sent_ms": record["timestamp_ms"]}
    # In a topic that was created again, another task has the place of a handle.
    return None if place.name and place_of(job) != place else job


async def get(space: Space, address: object) -> TaskInfo | None:
    if (job := await find(space, address)) is None:
        return None
    [task] = await _described(space, [job], job["state"])
    progress = stored = None
    if _has_keys(place := place_of(job)):
        with unless("forbidden"):
            progress, stored = await _keys.get_many(space.cluster, [place.key("p"), place.key("r")])
    outcome: Wire = stored.json() if stored and job["state"] in ("settled", "dead") else {}
    # A send with an id may have been merged into a later one, or cancelled with it.
    if task.state == "ended" and place.id is not None:
        with unless("forbidden"):
            task = replace(task, state=(await look(space.cluster, place)).state)
            is_over = task.state in ("done", "failed", "cancelled")
            if is_over and (found := await read(space.cluster, place, "r")):
                outcome = found.value
    return replace(
        task,
        attempts=outcome.get("attempts") if task.attempts is None else task.attempts,
        error=job.get("stack_trace") or task.error or outcome.get("error", {}).get("message"),
        sent=_time(job["sent_ms"]),
        started=_time(outcome.get("started_ms")),
        ended=_time(outcome.get("ended_ms")),
        headers={name: it for name, it in job["headers"].items() if not OF_SEND.fullmatch(name)},
        progress=_parsed(progress.value) if progress else None,
        result=outcome.get("result"),
    )
