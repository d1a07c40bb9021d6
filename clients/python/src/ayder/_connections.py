"""Keeps the connections of one client in one process, and sends requests over them."""

from __future__ import annotations

import asyncio
import os
import ssl
from collections import defaultdict, deque
from collections.abc import Mapping
from functools import cache
from time import monotonic
from urllib.parse import quote, urlsplit

import certifi

from ._http import Connection, Response

IDLE_MAX = 128
IDLE_SECONDS = 5
# How long one address of a name is tried alone.
HEAD_START_SECONDS = 0.25
SAFE_IN_TARGET = "%/?:@!$&'()*+,;=[]"


class ConnectError(OSError):
    """Nothing of the request was sent."""


@cache
def _trust(verify: bool) -> ssl.SSLContext:
    """Loading the authorities holds up the loop, and so all clients: it happens only once."""
    if not verify:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context
    file, folder = os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR")
    if folder and not file:
        return ssl.create_default_context(capath=folder)
    return ssl.create_default_context(cafile=file or certifi.where())


def request_of(node: str, method: str, path: str, headers: Mapping[str, str], body: bytes) -> bytes:
    """One piece, so that it takes one write."""
    if not method.isalpha():
        raise ValueError(f"{method!r} is no method of HTTP")
    url = urlsplit(node)
    head = f"{method.upper()} {quote(url.path + path, SAFE_IN_TARGET)} HTTP/1.1\r\n"
    head += f"host: {url.netloc}\r\n"
    bare = path.partition("?")[0]
    # A proxy may change a path in which a name has a slash. The node then goes by this header.
    if "%2F" in bare or "%5C" in bare:
        head += f"ayder-path: {quote(bare, SAFE_IN_TARGET)}\r\n"
    for name, value in headers.items():
        head += f"{name}: {value}\r\n"
    if body or method != "GET":
        head += f"content-length: {len(body)}\r\n"
    return f"{head}\r\n".encode() + body


class Connections:
    """As many as requests are under way: with a limit, calls would wait behind long polls."""

    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._verify = verify
        self.open: set[Connection] = set()
        self._idle: defaultdict[str, deque[tuple[float, Connection]]] = defaultdict(deque)

    def send(self, node: str, request: bytes, is_stream: bool = False) -> asyncio.Future[Response]:
        """Reads the whole reply, unless a stream begins. On a kept connection it takes no task."""
        now = monotonic()
        for idle in self._idle.values():
            while idle and now - idle[0][0] > IDLE_SECONDS:
                idle.popleft()[1].close()
        while not is_stream and (idle := self._idle[node]):
            if not (connection := idle.pop()[1]).is_closed:
                return connection.send(request, is_stream)
        return asyncio.create_task(self._send_on_new(node, request, is_stream))

    async def _send_on_new(self, node: str, request: bytes, is_stream: bool) -> Response:
        url, tls = urlsplit(node), None
        try:
            if url.scheme == "https":
                tls = _trust(self._verify) if isinstance(self._verify, bool) else self._verify
                tls.set_alpn_protocols(["http/1.1"])
            _, connection = await asyncio.get_running_loop().create_connection(
                lambda: Connection(self, node),
                str(url.hostname),
                url.port or (443 if tls else 80),
                ssl=tls,
                happy_eyeballs_delay=HEAD_START_SECONDS,
            )
        except OSError as cause:
            raise ConnectError(str(cause)) from cause
        if connection.is_closed:
            raise ConnectError("It has hung up")
        try:
            return await connection.send(request, is_stream)
        except asyncio.CancelledError:
            if is_stream:
                connection.close()  # It may just have begun, and has no reader.
            raise

    def take_back(self, connection: Connection) -> None:
        idle = self._idle[connection.node]
        idle.append((monotonic(), connection))
        if len(idle) > IDLE_MAX:
            idle.popleft()[1].close()

    def close(self) -> None:
        while self.open:
            self.open.pop().close()
