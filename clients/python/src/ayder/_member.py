"""The calls that a consumer makes as a member of its group."""

from __future__ import annotations

import asyncio
import os
import re
import socket
import threading
from collections.abc import Awaitable, Iterable
from contextlib import suppress
from datetime import datetime
from time import monotonic
from uuid import uuid4

from ._cluster import Call, Cluster, group_path, query_of
from ._errors import AyderError, reason_of, unless
from ._records import Message, Start, Wire, ms_of, time_ms
from ._transaction import Transaction, store

# A member that cannot say goodbye in this time is left to time out.
LEAVE_SECONDS = 2


def wire_position(to: Start | int) -> object:
    if isinstance(to, datetime):
        return {"time_ms": time_ms(to)}
    if isinstance(to, int):
        return {"offset": to}
    if to not in ("earliest", "latest"):
        raise TypeError(f'A position must be "earliest", "latest" or a datetime, not {to!r}')
    return to


def _new_name() -> str:
    """A name that no other member has, and by which an operator finds the process."""
    host = re.sub(r"[^\w.-]", "-", socket.gethostname(), flags=re.ASCII)
    return f"{host[:63]}:{os.getpid()}:{uuid4().hex}"


class Member:
    """One consumer's seat in a group."""

    def __init__(self, cluster: Cluster, topic: str, group: str, session: float) -> None:
        self._cluster, self._topic, self._group, self._session = cluster, topic, group, session
        self._path = group_path(topic, group)
        self._name = _new_name()
        # That of the last page, and until when its partitions are certainly this member's.
        self._generation = 0
        self._held_until = 0.0

    async def begin(self, to: object) -> None:
        """Sets where the group begins, unless it exists. A later topic has only new records."""
        body = {"to": to, "if_new": True}
        with unless("topic_not_found", "wrong_group_mode"):
            await self._cluster.request("POST", f"{self._path}/reset", body, repeatable=True)

    async def fetch(
        self, limit: int, paused: Iterable[int], wait: float, skips_deleted: bool
    ) -> Wire:
        """Joins the group, and reads a page of the partitions that it holds."""
        query = query_of(
            member=self._name,
            session_ms=ms_of(self._session),
            paused=",".join(map(str, paused)) or None,
            limit=limit,
            wait_ms=ms_of(wait),
            encoding="b64",
            strict=0 if skips_deleted else None,
        )
        path = self._path.replace("/groups/", "/consume/", 1) + query
        page: Wire = await self._cluster.send(Call("GET", path, wait=wait))
        self._generation = page["generation"]
        self._held_until = monotonic() + self._session
        return page

    async def keep(self, lost: threading.Event) -> None:
        """Keeps the session alive. Sets `lost` once it may have ended, by this program's clock."""
        path = f"{self._path}/members/{self._name}?generation={self._generation}"
        with suppress(AyderError):
            while True:
                await asyncio.sleep(self._session / 4)
                sent = monotonic()
                left = self._held_until - sent
                await self._cluster.send(Call("PUT", path, is_repeatable=True, timeout=left))
                self._held_until = sent + self._session
        lost.set()

    async def commit(self, txn: Transaction, offsets: dict[str, int], query: str = "") -> None:
        """Stores a transaction together with the offsets of the last processed records."""
        commit = {"topic": self._topic, "group": self._group, "offsets": offsets, **self._seat}
        await self._fenced(store(self._cluster, txn, None, query, commit=[commit]))

    async def bury(
        self, message: Message, offsets: dict[str, int], topic: str, attempts: int, error: object
    ) -> None:
        """Commits past a record, in one transaction with a copy of it in a dead-letter topic."""
        added = {
            "origin_topic": self._topic,
            "origin_partition": str(message.partition),
            "origin_offset": str(message.offset),
            "origin_group": self._group,
            "attempts": str(attempts),
            "reason": reason_of(error),
        }
        taken = {*added, "origin_stack_trace"}
        own = [(f"origin_header_{n}" if n in taken else n, it) for n, it in message.header_list]
        txn = Transaction().produce(
            topic,
            message.value,
            key=message.key_bytes,
            headers=[*own, *added.items()],
            tombstone=message.is_tombstone,
            event_time=message.event_time,
        )
        # The record's own headers may be at their limit.
        with unless("topic_not_found"):
            return await self.commit(txn, offsets, "?wide_headers=1")
        await self._cluster.request("POST", "/broker/topics", {"name": topic}, repeatable=True)
        await self.commit(txn, offsets, "?wide_headers=1")

    async def seek(self, partition: int, to: object) -> None:
        """A late copy would move the group again, so the request is not repeated."""
        body = {"to": to, "partition": partition, **self._seat}
        await self._fenced(self._cluster.request("POST", f"{self._path}/reset", body))

    @property
    def _seat(self) -> Wire:
        return {"member": self._name, "generation": self._generation}

    async def _fenced(self, write: Awaitable[object]) -> None:
        """A write in doubt must not pass after its page was read again: the member is renamed."""
        try:
            await write
        except AyderError as error:
            if error.is_outcome_unknown:
                await self.leave()
                self._name = _new_name()
            raise

    async def leave(self) -> None:
        # A consume that was given up can reach the leader after this, and must not join again.
        path = f"{self._path}/members/{self._name}?final=1"
        with suppress(AyderError):
            await self._cluster.send(Call("DELETE", path, b"", True, timeout=LEAVE_SECONDS))
