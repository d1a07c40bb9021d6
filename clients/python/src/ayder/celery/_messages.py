"""Kombu's messages as records, and back."""

from __future__ import annotations

import math
import time
from bisect import bisect
from contextlib import suppress
from datetime import datetime, timezone

from kombu.utils import json

from .._records import Wire
from ._site import BANDS, plain

# A delay holds back its topic's retention. A timer does not, but takes memory.
DELAY_MS_MAX = 86_400_000
ARGS_BYTES = 200
STEPS_OF_REDIS = [0, 3, 6, 9]
PRIORITY_MAX = 9
TIMERS = "celery-"


def is_task(message: Wire) -> bool:
    return "task" in message["headers"]


def timers_of(task: object) -> str:
    """What the names of a task's timers begin with."""
    return f"{TIMERS}{plain(str(task))}:"


def band_of(message: Wire, top: int | None, steps: list[int]) -> int:
    """With a top priority the highest comes first, as on RabbitMQ; else the lowest, as on Redis."""
    priority = max(0, int(message["properties"].get("priority") or 0))
    if top:
        return BANDS - 1 - min(priority, top) * BANDS // (top + 1)
    steps = steps or STEPS_OF_REDIS
    # As on Redis, a priority below the first step wraps around to the last.
    index = (bisect(steps, min(priority, PRIORITY_MAX)) - 1) % len(steps)
    return band_of_step(index, len(steps))


def band_of_step(index: int, count: int) -> int:
    """Spreads `count` steps evenly. The least urgent ones are the first to share a band."""
    return min(index, ((index + 1) * BANDS - 1) // count)


def record_of(message: Wire, topic: str) -> Wire:
    record: Wire = {"topic": topic, "value": json.dumps(message)}
    if is_task(message):
        headers = message["headers"]
        shown = {name: str(headers[name]) for name in ("task", "eta") if headers.get(name)}
        if "eta" in shown:
            shown["sent"] = str(int(time.time()))
        # Celery's own short forms, which a sender can redact. Lists of jobs leave out long headers.
        args = (str(headers.get(name) or "") for name in ("argsrepr", "kwargsrepr"))
        text = " ".join(it for it in args if it not in ("()", "[]", "{}"))
        start = text.encode(errors="replace")[:ARGS_BYTES].decode(errors="ignore")
        shown["args"] = start + "…" * (len(start) < len(text))
        record |= {"key": str(headers.get("id")), "headers": shown}
    return record


def parts_of(message: Wire, topics: list[str]) -> Wire:
    """The parts of the transaction that puts a message into queues."""
    records, due = [record_of(message, topic) for topic in topics], _due_ms(message)
    ahead = due - time.time() * 1000
    if records and ahead > DELAY_MS_MAX:
        name = timers_of(message["headers"].get("id")) + message["properties"]["delivery_tag"]
        timer = {"name": name, "at_ms": due}
        return {"schedule": [record | timer for record in records]}
    return {"produce": [it | {"not_before_ms": due} if ahead > 0 else it for it in records]}


def _due_ms(message: Wire) -> int:
    with suppress(ValueError):
        eta = datetime.fromisoformat(str(message["headers"].get("eta")).replace("Z", "+00:00"))
        # A worker takes a naive time as UTC too.
        return math.ceil(eta.replace(tzinfo=eta.tzinfo or timezone.utc).timestamp() * 1000)
    return 0


def message_of(record: Wire) -> Wire | None:
    """None if it has expired. Raises ValueError if it is no message."""
    try:
        message: Wire = json.loads(record["value"])
        properties = message["properties"]
        properties["delivery_info"]["redelivered"] = record.get("attempt", 1) > 1
        if revoked := record.get("revoked"):
            message["revoked"] = revoked
        # A worker must see an expired task, to mark it as revoked.
        life = math.inf if is_task(message) else float(properties.get("expiration") or math.inf)
    except Exception as cause:
        raise ValueError(f"The record is no message of Kombu: {cause!r}"[:200]) from cause
    return message if record["timestamp_ms"] + life > time.time() * 1000 else None
