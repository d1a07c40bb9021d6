"""Keeps the lease requests that a worker has given up, and releases the jobs that they bring.

A node that has only stalled still answers them. After a hang-up, those jobs would lose an attempt.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress

from ._errors import AyderError
from ._http import Response
from ._records import Wire
from ._runtime import runtime

OPEN_MAX = 16
LINGER_SECONDS = 5


class LateLeases:
    def __init__(self, release: Callable[[list[Wire]], Awaitable[None]]) -> None:
        self._release = release
        self._open: set[asyncio.Task[None]] = set()
        self.releasing = 0

    def keep(self, request: asyncio.Future[Response], seconds: float) -> None:
        if len(self._open) >= OPEN_MAX:
            request.cancel()
            return
        task = runtime().spawn(self._outwait(request, seconds))
        self._open.add(task)
        task.add_done_callback(self._open.discard)

    async def _outwait(self, request: asyncio.Future[Response], seconds: float) -> None:
        with suppress(asyncio.TimeoutError, OSError, ValueError, AyderError):
            response = await asyncio.wait_for(request, seconds)
            if response.is_success and (messages := json.loads(response.content).get("messages")):
                self.releasing += 1
                try:
                    await self._release(messages)
                finally:
                    self.releasing -= 1

    def close(self) -> None:
        def hang_up() -> None:
            for task in self._open:
                task.cancel()

        asyncio.get_running_loop().call_later(LINGER_SECONDS, hang_up)
