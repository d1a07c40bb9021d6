"""What a proxy before the node may do to replies and connections."""

import gzip
import socket
import threading
import time
from contextlib import contextmanager

import pytest

from ayder import Ayder, AyderError
from ayder._cluster import Call
from ayder._runtime import runtime

OK, BODY = b"HTTP/1.1 200 OK\r\n", b'{"a":1}'
PLAIN = OK + b"Content-Length: 7\r\n\r\n" + BODY


@contextmanager
def answered_by(answer, times=1):
    """A client whose server hangs up after each answer."""

    def serve():
        for _ in range(times):
            with server.accept()[0] as peer:
                peer.recv(65536)
                answer(peer)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, daemon=True).start()
        yield Ayder(f"127.0.0.1:{server.getsockname()[1]}", timeout=5)


@pytest.mark.parametrize(
    "reply",
    [
        PLAIN,
        PLAIN + b"HTTP/1.1 408 Timeout\r\n\r\n",
        b"HTTP/1.1 103 Early Hints\r\n\r\n" + PLAIN,
        OK + b"Transfer-Encoding: chunked\r\n\r\n7\r\n" + BODY + b"\r\n0\r\n\r\n",
        OK + b"Content-Encoding: gzip\r\n\r\n" + gzip.compress(BODY, mtime=0),
    ],
)
def test_a_reply_is_read_and_its_closed_connection_is_not_used_again(reply):
    with answered_by(lambda peer: peer.sendall(reply), times=2) as ayder:
        for _ in range(2):
            assert ayder.request("POST", "/x") == {"a": 1}
            time.sleep(0.2)


@pytest.mark.parametrize("reply", [b"", b"hello\r\n", PLAIN[:-1]])
def test_a_broken_reply_leaves_the_outcome_unknown(reply):
    with answered_by(lambda peer: peer.sendall(reply)) as ayder, pytest.raises(AyderError) as it:
        ayder.request("POST", "/x")
    assert (it.value.code, it.value.is_outcome_unknown) == ("unreachable", True)


def test_a_stream_that_is_not_read_holds_its_sender_back():
    held = threading.Event()

    def flood(peer):
        peer.settimeout(1)
        peer.sendall(OK + b"\r\n")
        try:
            for _ in range(64):
                peer.sendall(bytes(1 << 20))
        except TimeoutError:
            held.set()

    async def begin(stream):
        await anext(stream)

    with answered_by(flood) as ayder:
        runtime().block(begin(stream := ayder._core.stream(Call("GET", "/x"))), 5)
        assert held.wait(10), stream
