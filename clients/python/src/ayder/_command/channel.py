"""The messages between a parent and its child: JSON objects, one per line, each with a `kind`.

To the child: `run`, `notice` (its job is aborted, or the worker stops) and `exit`.
To the parent: `ready`, `begun`, `clock` (whether the time limit counts) and `done`.
"""

from __future__ import annotations

import asyncio
import json
import os
import socket
import sys

from .._records import Wire, dumps

VARIABLE = "AYDER_WORKER_CHILD"
"""Tells a child its socket and its task set, as `FD:SET`."""
ROLE = "AYDER_WORKER_ROLE"
"""Tells the application whether it is in a `parent`, a `child` or a `single` process."""


def tell_role(has_children: bool) -> None:
    if VARIABLE not in os.environ:
        os.environ[ROLE] = "parent" if has_children else "single"


class Channel:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    @staticmethod
    async def open(end: socket.socket) -> Channel:
        return Channel(*await asyncio.open_connection(sock=end, limit=sys.maxsize))

    def send(self, kind: str, **fields: object) -> None:
        if not self._writer.is_closing():
            self._writer.write(dumps({"kind": kind, **fields}) + b"\n")

    async def receive(self) -> Wire | None:
        """None: the other side has gone."""
        try:
            return dict(json.loads(await self._reader.readline()))
        except (OSError, ValueError):
            return None

    def close(self) -> None:
        self._writer.transport.abort()
