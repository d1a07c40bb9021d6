"""Keeps the connections of one client in one process.

httpcore's pool compares each idle connection with all others in every request, and counts busy ones
against its limit of idle ones. So each request borrows a pool of its own, with one connection.
"""

from __future__ import annotations

import ssl
from collections import deque
from functools import cache
from time import monotonic

import httpx

from ._runtime import Runtime

IDLE_MAX = 128
IDLE_SECONDS = 5


@cache
def _trust(verify: bool) -> ssl.SSLContext:
    """Loading the authorities holds up the loop, and so all clients: it happens only once."""
    return httpx.create_ssl_context(verify)


class Connections:
    """As many as requests are under way: with a limit, calls would wait behind long polls."""

    def __init__(self, owner: Runtime, verify: ssl.SSLContext | bool) -> None:
        self._runtime = owner
        self._trust = _trust(verify) if isinstance(verify, bool) else verify
        unkept = httpx.Limits(max_connections=None, max_keepalive_connections=0)
        self._streams = httpx.AsyncHTTPTransport(verify=self._trust, limits=unkept)
        self._all = {self._streams}
        self._idle: deque[tuple[float, httpx.AsyncHTTPTransport]] = deque()

    async def exchange(self, request: httpx.Request) -> httpx.Response:
        """Sends a request, and reads its whole reply."""
        pool = self._idle.pop()[1] if self._idle else httpx.AsyncHTTPTransport(verify=self._trust)
        self._all.add(pool)
        try:
            response = await pool.handle_async_request(request)
            await response.aread()
            return response
        finally:
            self._idle.append((now := monotonic(), pool))
            while len(self._idle) > IDLE_MAX or now - self._idle[0][0] > IDLE_SECONDS:
                self._all.discard(spare := self._idle.popleft()[1])
                self._runtime.spawn(spare.aclose())

    async def open_stream(self, request: httpx.Request) -> httpx.Response:
        """Sends a request, and reads its reply only if that is an error."""
        response = await self._streams.handle_async_request(request)
        if not response.is_success:
            await response.aread()
        return response

    async def close(self) -> None:
        while self._all:
            await self._all.pop().aclose()
