"""Sets, describes and cancels the schedules and named timers of topics."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import AsyncGenerator
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Literal
from urllib.parse import quote

from ._cluster import Call, Cluster, new_key, one_call, segment_of
from ._errors import unless
from ._keys import pages
from ._records import MILLISECOND, Content, Produced, Wire, time_of
from ._transaction import ScheduleSettings, wire_schedule

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Schedule(Content):
    """A schedule with its record. A timer that has fired keeps nothing of that."""

    def __init__(self, wire: Wire) -> None:
        def content(name: str) -> bytes | None:
            if wire.get(f"{name}_b64") is not None:
                return b64decode(wire[f"{name}_b64"])
            return None if wire.get(name) is None else str(wire[name]).encode()

        def time(name: str) -> datetime | None:
            return None if wire.get(name) is None else time_of(wire[name])

        super().__init__(content("value") or b"")
        self.topic: str = wire["topic"]
        self.name: str = wire["name"]
        self.cron: str | None = wire.get("cron")
        self.time_zone: str | None = wire.get("time_zone")
        self.every: timedelta | None = wire.get("every_ms") and wire["every_ms"] * MILLISECOND
        self.at, self.until = time("at_ms"), time("until_ms")
        self.is_paused: bool = wire.get("paused", False)
        self.key_bytes = content("key")
        self.headers: dict[str, str] = wire.get("headers", {})
        self.next_times = [time_of(ms) for ms in wire["next_ms"]]
        """Up to three due times; none for a timer that has fired."""
        self.last_time = time("last_ms")
        self.refused: str | None = wire.get("refused")
        """The error code with which a firing that is due is being refused."""

    def __repr__(self) -> str:
        return f"<Schedule {self.topic}/{self.name}>"


def _path_of(topic: str, name: str) -> str:
    return f"/broker/topics/{segment_of(topic)}/schedules/{segment_of(name)}"


@one_call
async def put(
    cluster: Cluster, topic: str, name: str, **settings: Unpack[ScheduleSettings]
) -> bool:
    """Sets a schedule, and creates its topic if that is missing. Returns whether it has changed."""
    path, body = _path_of(topic, name), wire_schedule(settings, cluster.encoder)
    with unless("topic_not_found"):
        return bool((await cluster.request("PUT", path, body, repeatable=True))["changed"])
    with unless("topic_exists"):
        await cluster.request("POST", "/broker/topics", {"name": topic}, repeatable=True)
    return bool((await cluster.request("PUT", path, body, repeatable=True))["changed"])


async def get(cluster: Cluster, topic: str, name: str) -> Schedule | None:
    """Describes a schedule; None if the topic has none of this name."""
    with unless("schedule_not_found"):
        return Schedule(await cluster.get(_path_of(topic, name)))
    return None


async def schedules(
    cluster: Cluster, topic: str, *, prefix: str | None = None
) -> AsyncGenerator[list[Schedule], None]:
    """Yields the schedules of a topic, sorted by name."""
    path = f"/broker/topics/{segment_of(topic)}/schedules"
    async for page in pages(cluster, path, prefix=prefix):
        yield [Schedule(wire) for wire in page["schedules"]]


async def cancel(
    cluster: Cluster, topic: str, name: str
) -> Literal["cancelled", "fired", "missing"]:
    """Deletes a schedule, and says whether it had fired.

    It is also `missing` if an attempt without a reply had deleted it.
    """
    wire = await cluster.request("DELETE", _path_of(topic, name), repeatable=True)
    if not wire["deleted"]:
        return "missing"
    return "fired" if wire["fired"] else "cancelled"


async def delete(cluster: Cluster, topic: str, name: str) -> bool:
    """Deletes a schedule, and returns whether it existed."""
    return await cancel(cluster, topic, name) != "missing"


async def pause(cluster: Cluster, topic: str, name: str) -> None:
    """Keeps a schedule from firing until `resume`, also if it is set again."""
    await cluster.request("POST", f"{_path_of(topic, name)}/pause", repeatable=True)


async def resume(cluster: Cluster, topic: str, name: str, *, skip_missed: bool = False) -> None:
    """Ends a pause. Its due times fire now as `missed` says, or with `skip_missed` not at all."""
    body = {"skip_missed": True} if skip_missed else None
    await cluster.request("POST", f"{_path_of(topic, name)}/resume", body, repeatable=True)


async def run(
    cluster: Cluster, topic: str, name: str, *, idempotency_key: str | None = None
) -> Produced:
    """Writes the record of a schedule now. Its due times stay as they are."""
    # A header holds only ASCII. This is the JavaScript client's encoding, so that both share keys.
    key = quote(idempotency_key or new_key(), safe=";/?:@&=+$,#!*'()")
    call = Call("POST", f"{_path_of(topic, name)}/run", b"", True, {"idempotency-key": key})
    reply = await cluster.send(call)
    return Produced(reply["partition"], reply["offset"])
