"""One connection of HTTP/1.1. httptools parses its replies."""

from __future__ import annotations

import asyncio
import socket
import zlib
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol, cast

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser

UNREAD_BYTES_MAX = 1 << 16
GZIP_OR_ZLIB = zlib.MAX_WBITS | 32

# asyncio would allocate 256 KiB for each read. Each is parsed at once, so all share this.
_buffer = memoryview(bytearray(1 << 16))


@dataclass(slots=True)
class Response:
    status: int
    headers: dict[bytes, bytes]
    content: bytes = b""
    stream: Connection | None = None
    """Has the content of a stream that has begun. Its reader must close it."""

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300

    @property
    def excerpt(self) -> str:
        return self.content.decode(errors="replace")[:100]


class Pool(Protocol):
    open: set[Connection]

    def take_back(self, connection: Connection) -> None: ...


class Connection(asyncio.BufferedProtocol):
    """Carries one request at a time. Every failure is an `OSError`."""

    def __init__(self, pool: Pool, node: str) -> None:
        self._pool, self.node = pool, node
        self._parser = HttpResponseParser(self)
        self._reply: asyncio.Future[Response] | None = None
        self._response: Response | None = None
        self._unread = bytearray()
        self._reading: asyncio.Future[bytes] | None = None
        self._error: OSError | None = None
        self.is_closed = False

    def send(self, request: bytes, is_stream: bool) -> asyncio.Future[Response]:
        """Cancelling the result hangs up."""
        self._is_stream, self._is_head = is_stream, request.startswith(b"HEAD ")
        self._reply = reply = asyncio.get_running_loop().create_future()
        reply.add_done_callback(lambda it: self.close() if it.cancelled() else None)
        self._transport.write(request)
        return reply

    def read(self) -> asyncio.Future[bytes]:
        """What a stream has brought since the last read. It is empty at the end."""
        self._reading = asyncio.get_running_loop().create_future()
        self._hand_over()
        if not self.is_closed:
            self._transport.resume_reading()
        return self._reading

    def close(self, error: OSError | None = None) -> None:
        if self.is_closed:
            return
        self.is_closed, self._error = True, error
        self._pool.open.discard(self)
        self._hand_over()
        if self._reply is not None and not self._reply.done():
            self._reply.set_exception(error or ConnectionError("The connection was closed"))
        # A forked child holds the socket too, so closing alone would tell the node nothing.
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._transport.abort()

    def _hand_over(self) -> None:
        if self._reading is None or self._reading.done():
            return
        if self._error is not None and not self._unread:
            self._reading.set_exception(self._error)
        elif self._unread or self.is_closed:
            self._reading.set_result(self._take())

    def _take(self) -> bytes:
        content = bytes(self._unread)
        self._unread.clear()
        return content

    def _answer(self, response: Response) -> None:
        if self._reply is not None and not self._reply.done():
            self._reply.set_result(response)
            self._reply = None

    def _finish(self, response: Response, may_be_kept: bool) -> None:
        self._response = None
        if response.stream is None:
            response.content = self._take()
            self._answer(response)
        # A refusal can come before the request is written, and a reply after its cancellation.
        if may_be_kept and self._reply is None and not self._transport.get_write_buffer_size():
            self._pool.take_back(self)
        else:
            self.close()

    # Called by asyncio.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._socket = transport.get_extra_info("socket")
        self._pool.open.add(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        return _buffer

    def buffer_updated(self, nbytes: int) -> None:
        try:
            self._parser.feed_data(_buffer[:nbytes])
        except (HttpParserError, HttpParserUpgrade) as cause:
            self.close(ConnectionError(f"The reply is malformed: {cause.__context__ or cause}"))
        if self._response and self._response.stream and not self.is_closed:
            self._hand_over()
            if len(self._unread) >= UNREAD_BYTES_MAX:
                self._transport.pause_reading()

    def eof_received(self) -> None:
        # A reply that states no length ends with its connection.
        if self._response and not self._headers.keys() & {b"content-length", b"transfer-encoding"}:
            self._finish(self._response, may_be_kept=False)
        self.connection_lost(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self.close(exc if isinstance(exc, OSError) else ConnectionError("It has hung up"))

    # Called by the parser.

    def on_message_begin(self) -> None:
        if self._reply is None:
            raise ValueError("It answers no request")
        self._headers: dict[bytes, bytes] = {}

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.lower()] = value

    def on_headers_complete(self) -> None:
        if (status := self._parser.get_status_code()) < 200:
            return
        self._response = response = Response(status, self._headers)
        # A proxy may compress unasked.
        is_packed = self._headers.get(b"content-encoding", b"").lower() in (b"gzip", b"deflate")
        self._unpack = zlib.decompressobj(GZIP_OR_ZLIB).decompress if is_packed else None
        if self._is_head:
            self._finish(response, may_be_kept=False)
        elif self._is_stream and response.is_success:
            response.stream = self
            self._answer(response)

    def on_body(self, body: bytes) -> None:
        self._unread += self._unpack(body) if self._unpack else body

    def on_message_complete(self) -> None:
        if self._response:
            self._finish(self._response, self._parser.should_keep_alive() and not self._is_stream)
