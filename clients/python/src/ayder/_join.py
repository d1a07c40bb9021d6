"""Reads a join of two topics page by page."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from typing import Any

from ._cluster import Cluster, query_of
from ._records import ms_of
from ._topics import QUERY_MS_MAX


@dataclass(frozen=True)
class JoinPage:
    """A page of a join, as the HTTP API returns it."""

    rows: list[dict[str, Any]]
    cursor: str
    stats: dict[str, Any]


async def join(
    cluster: Cluster,
    request: Mapping[str, Any],
    *,
    cursor: str | None = None,
    skip_deleted: bool = False,
) -> AsyncGenerator[list[JoinPage], None]:
    """Yields the pages of a join over all records that were acknowledged before it.

    With the `cursor` of an earlier page, it goes on after that. If retention has deleted records
    that it needs, it raises `offset_out_of_range`, or with `skip_deleted` goes on.
    """
    if "cursor" in request:
        raise TypeError("Give the cursor as an argument of join")
    path = "/broker/join" + query_of(
        consistency="linearizable",
        timeout_ms=min(QUERY_MS_MAX, ms_of(cluster.timeout) or 0),
        strict=0 if skip_deleted else None,
    )
    while True:
        body = {**request, "cursor": "start" if cursor is None else cursor}
        reply = await cluster.request("POST", path, body, repeatable=True)
        yield [JoinPage(reply["rows"], reply["cursor"], reply["stats"])]
        if reply["stats"]["covers"] == "all":
            return
        cursor = reply["cursor"]
