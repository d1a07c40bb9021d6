"""Sends requests: follows the leader, and repeats what may be repeated until the deadline."""

from __future__ import annotations

import asyncio
import json
import math
import os
import random
import re
import ssl
import weakref
from collections.abc import (
    AsyncGenerator,
    Callable,
    Coroutine,
    Iterable,
    Iterator,
    Mapping,
)
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import wraps
from itertools import count
from time import monotonic, time_ns
from typing import Any, Concatenate, NamedTuple, ParamSpec, TypeVar
from urllib.parse import quote, urlsplit

from ._connections import ConnectError, Connections, request_of
from ._errors import AyderError, with_outcome
from ._http import Response
from ._log import log
from ._records import Encoder, dumps
from ._runtime import Runtime, ends_within, in_thread, runtime

P = ParamSpec("P")
T = TypeVar("T")

# How often a token function is asked while its token has expired.
RENEWAL_SECONDS = 0.5
WARNINGS_KEPT = 1000


@dataclass
class Call:
    """One call of the HTTP API."""

    method: str
    path: str
    body: bytes = b""
    is_repeatable: bool = False
    """Whether a second execution of a write does no harm, as under an idempotency key."""
    headers: Mapping[str, str] = field(default_factory=dict)
    wait: float = 0
    """How long the node may hold the request on purpose. The deadline is later by as much."""
    timeout: float | None = None
    unsent_until: float = math.inf
    """An earlier deadline, which holds while no attempt can have been stored."""
    may_be_stored: bool = False
    has_failed: bool = False
    """Whether an attempt has failed, so that a reply is that of a later one."""
    reply_headers: Mapping[bytes, bytes] = field(default_factory=dict)
    """Set by `send`."""
    on_given_up: Callable[[asyncio.Future[Response]], None] | None = None
    """Takes over each request that is given up without a reply, which then stays open."""


class Haste(NamedTuple):
    """Time limits for each request, which hold if they are shorter than the client's."""

    seconds: float
    unsent_seconds: float
    """While no attempt can have been stored."""


haste: ContextVar[Haste | None] = ContextVar("haste", default=None)
_is_optional = ContextVar("is_optional", default=False)


def is_keys_full(error: AyderError) -> bool:
    return error.reply.get("setting") in ("RF_SHARED_ENTRIES", "RF_KV_BYTES")


@contextmanager
def optional_keys() -> Iterator[None]:
    """Calls in this block do not wait for room for their keys."""
    token = _is_optional.set(True)
    try:
        yield
    finally:
        _is_optional.reset(token)


class _Links:
    """The connections of one client in one process."""

    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self.runtime = runtime()
        self.connections = Connections(verify)
        self.probes: dict[str, asyncio.Task[bool]] = {}
        self.asking: asyncio.Task[str] | None = None
        self.runtime.kept.add(self.connections)
        weakref.finalize(self, _close, self.runtime, self.connections).atexit = False


def _close(owner: Runtime, connections: Connections) -> None:
    if owner.is_current:
        owner.kept.discard(connections)
        owner.loop.call_soon_threadsafe(connections.close)


class Cluster:
    """The connection of a client to its cluster. Its coroutines run on the private loop."""

    def __init__(
        self,
        nodes: Iterable[str],
        token: str | Callable[[], str],
        timeout: float,
        silence: float,
        verify: ssl.SSLContext | bool,
        encoder: Encoder = dumps,
    ) -> None:
        self.timeout = timeout
        self.encoder = encoder
        self._nodes = [_address_of(node) for node in nodes]
        if not self._nodes:
            raise ValueError("nodes must name at least one node")
        self._token = token if callable(token) else _checked(token)
        self._silence = silence
        self._verify = verify
        self._node = self._nodes[0]
        self._turns = count(1)
        # Set when redirects name an address that only the nodes can reach.
        self._wants_forward = False
        self._warned: set[str] = set()
        self._known_links: _Links | None = None
        # By task, not in the context: what a call spawns must not inherit its deadline.
        self._ends: dict[object, float] = {}

    @property
    def _links(self) -> _Links:
        if self._known_links is None or self._known_links.runtime is not runtime():
            self._known_links = _Links(self._verify)
        return self._known_links

    @contextmanager
    def one_deadline(self) -> Iterator[None]:
        """The requests of this block form one call, and share its `timeout`."""
        if (task := asyncio.current_task()) in self._ends:
            yield
            return
        self._ends[task] = self.deadline()
        try:
            yield
        finally:
            del self._ends[task]

    def deadline(self) -> float:
        """When a request that begins now must end."""
        return self._ends.get(asyncio.current_task()) or monotonic() + self.timeout

    def warn(self, text: str) -> None:
        """Logs a warning, unless it was logged before."""
        if text not in self._warned:
            if len(self._warned) == WARNINGS_KEPT:
                self._warned.clear()
            self._warned.add(text)
            log.warning("%s", text)

    async def request(
        self, method: str, path: str, body: object = None, *, repeatable: bool = False
    ) -> Any:
        """Calls any route with a JSON body. A write is repeated only if it is `repeatable`."""
        return await self.send(Call(method, path, b"" if body is None else dumps(body), repeatable))

    async def get(self, path: str, /, **query: object) -> Any:
        return await self.send(Call("GET", path + query_of(**query)))

    async def send(self, call: Call) -> Any:
        """Makes a call, and returns its JSON reply."""
        _, response = await self._repeat(call, is_stream=False)
        call.reply_headers = response.headers
        try:
            reply = json.loads(response.content)
        except ValueError:
            error = AyderError("bad_reply", f"The reply is not JSON: {response.excerpt}")
            raise with_outcome(error, call.method != "GET") from None
        for warning in reply.get("warnings", ()):
            self.warn(warning)
        return reply

    async def stream(self, call: Call) -> AsyncGenerator[tuple[str, bytes], None]:
        """Yields the node with an empty piece when the reply begins, and then with each piece.

        A reply with the status 204 yields nothing.
        """
        node, response = await self._repeat(call, is_stream=True)
        assert response.stream is not None
        try:
            if response.status == 204:
                return
            yield node, b""
            while piece := await self._watched(node, response.stream.read(), math.inf):
                yield node, piece
        except OSError as cause:
            error = _lost(node, cause, is_sent=False)
            self.turn_away(node, error, 0)
            raise error from cause
        finally:
            response.stream.close()

    async def _repeat(self, call: Call, is_stream: bool) -> tuple[str, Response]:
        end = (self.deadline() if call.timeout is None else monotonic() + call.timeout) + call.wait
        if limits := haste.get():
            end = min(end, monotonic() + limits.seconds)
            call.unsent_until = min(call.unsent_until, monotonic() + limits.unsent_seconds)
        was_refused, untrusted, failures, fresh_end = False, 0, 0, math.inf
        while True:
            node = self._node
            try:
                return node, await self._attempt(node, call, end, is_stream)
            except AyderError as caught:
                error, call.has_failed = caught, True
            # No later refusal ends the doubt: the earlier request can still arrive.
            call.may_be_stored |= error.is_outcome_unknown and call.method != "GET"
            is_refused = error.code == "unauthorized" and callable(self._token)
            # A cache or a file may have its fresh token only a little after the old one's end.
            is_expired = is_refused and error.reply.get("expired") is True
            if is_expired:
                fresh_end = min(fresh_end, monotonic() + self.timeout)
            untrusted += error.code == "untrusted"
            may_pass = (
                error.is_retriable
                or (is_refused and not was_refused)
                or (is_expired and monotonic() < fresh_end)
                or (error.code == "untrusted" and untrusted < len(self._nodes))
            )
            if not may_pass or (is_keys_full(error) and _is_optional.get()):
                raise with_outcome(error, True) if call.may_be_stored else error
            # It ends at the same moment for all calls, which so share one answer of the function.
            renewal = 1.5 * RENEWAL_SECONDS - monotonic() % RENEWAL_SECONDS if was_refused else 0
            was_refused = is_refused
            pause = renewal if is_refused else self.turn_away(node, error, failures)
            failures += not is_expired
            left = (end if call.may_be_stored else min(end, call.unsent_until)) - monotonic()
            # An attempt that the deadline cuts off has an unknown outcome, so none begins too late.
            if left - pause <= min(pause, 0.1) or (call.may_be_stored and not call.is_repeatable):
                break
            await asyncio.sleep(pause)
        raise with_outcome(error, call.may_be_stored)

    async def _attempt(self, node: str, call: Call, end: float, is_stream: bool) -> Response:
        links = self._links
        token = await self._ask_token(end)
        asked = links.asking
        headers = {**call.headers, "authorization": f"Bearer {token}"}
        if self._wants_forward:
            headers["ayder-forward"] = "1"
        request = request_of(node, call.method, call.path, headers, call.body)
        try:
            reply = links.connections.send(node, request, is_stream)
            response = await self._watched(node, reply, end, call.on_given_up)
        except OSError as cause:
            raise _lost(node, cause, not isinstance(cause, ConnectError)) from cause
        if response.is_success:
            return response
        if response.status == 401 and links.asking is asked:
            links.asking = None
        raise _error_of(response)

    async def _ask_token(self, end: float) -> str:
        """Calls the token function, unless its last answer is still good. All calls share it."""
        ask, links = self._token, self._links
        if isinstance(ask, str):
            return ask
        asking = links.asking or links.runtime.spawn(in_thread(lambda: _checked(ask())))
        links.asking = asking
        try:
            if asking.done():
                return asking.result()
            return await asyncio.wait_for(asyncio.shield(asking), end - monotonic())
        except Exception as cause:
            if links.asking is asking:
                links.asking = None
            message = f"No token from the token function: {cause!r}"
            raise with_outcome(AyderError("unreachable", message), False) from cause

    async def _watched(
        self,
        node: str,
        task: asyncio.Future[T],
        end: float,
        on_given_up: Callable[[asyncio.Future[T]], None] | None = None,
    ) -> T:
        """Waits for a node. Only its health tells a long poll from a machine that is lost."""
        try:
            while True:
                await ends_within(task, min(self._silence, end - monotonic()))
                is_alive = True
                if not task.done() and monotonic() < end:
                    probe = self._probe(node)
                    left = min(2 * self._silence, end - monotonic())
                    both: list[asyncio.Future[Any]] = [task, probe]
                    await asyncio.wait(both, timeout=left, return_when="FIRST_COMPLETED")
                    is_alive = not probe.done() or probe.result()
                if task.done():
                    break
                if not is_alive:
                    raise TimeoutError("The node has gone silent")
                if monotonic() >= end:
                    raise TimeoutError("The deadline of the call has passed")
        except (TimeoutError, asyncio.CancelledError):
            (on_given_up or _hang_up)(task)
            raise
        return task.result()

    def _probe(self, node: str) -> asyncio.Task[bool]:
        links = self._links

        async def is_alive() -> bool:
            request = request_of(node, "GET", "/health", {}, b"")
            try:
                await asyncio.wait_for(links.connections.send(node, request), self._silence)
            except asyncio.TimeoutError:
                return False
            except OSError:
                pass  # A node that refuses is stopping, and still answers the requests that it has.
            return True

        if node not in links.probes or links.probes[node].done():
            links.probes[node] = links.runtime.spawn(is_alive())
        return links.probes[node]

    def turn_away(self, node: str, error: AyderError, failures: int) -> float:
        """Chooses the node for the next attempt, and returns the pause before it."""
        pause = min(0.25, 0.01 * 2.0 ** min(failures, 5)) * random.uniform(0.5, 1)
        if (asked := asked_pause(error)) is not None:
            return asked
        # Other calls may have moved on already.
        if error.code == "overloaded" or node != self._node:
            return pause
        is_redirect = error.code == "redirect_to_leader"
        leader = str(error.reply.get("leader_url", "")) if is_redirect else ""
        # The token must not leave TLS.
        if leader.startswith("https://" if node.startswith("https:") else "http"):
            self._node = _address_of(leader)
            return 0 if failures < len(self._nodes) else pause
        is_lost = error.code in ("unreachable", "untrusted")
        self._wants_forward |= is_redirect or (is_lost and node not in self._nodes)
        for _ in self._nodes:
            self._node = self._nodes[next(self._turns) % len(self._nodes)]
            if self._node != node:
                break
        return pause


def one_call(
    function: Callable[Concatenate[Cluster, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Cluster, P], Coroutine[Any, Any, T]]:
    """Gives all requests of a function one deadline."""

    @wraps(function)
    async def call(cluster: Cluster, /, *args: P.args, **kwargs: P.kwargs) -> T:
        with cluster.one_deadline():
            return await function(cluster, *args, **kwargs)

    return call


def new_key() -> str:
    """An idempotency key. It has the time, since copies of a machine may draw the same numbers."""
    return f"{time_ns() // 1000:x}{os.urandom(11).hex()}"


def asked_pause(error: AyderError) -> float | None:
    """The seconds that a node or a proxy asks a client to wait, if it is over a rate limit."""
    seconds = error.reply.get("retry_after", 1 if error.code == "rate_limited" else None)
    return float(seconds) if error.status == 429 and seconds is not None else None


def segment_of(name: str) -> str:
    """A name as one segment of a path. URLs resolve `.` and `..`, which would be another route."""
    if name in ("", ".", ".."):
        raise AyderError("invalid_parameter", f'The name "{name}" is not allowed')
    return quote(name, safe="")


def group_path(topic: str, group: str) -> str:
    return f"/broker/groups/{segment_of(topic)}/{segment_of(group)}"


def query_of(**parameters: object) -> str:
    """A query with its `?`, without the parameters that are None."""
    pairs = [
        f"{name}={quote(it if isinstance(it, bytes) else str(it), safe='')}"
        for name, it in parameters.items()
        if it is not None
    ]
    return "?" + "&".join(pairs) if pairs else ""


def _hang_up(request: asyncio.Future[Any]) -> None:
    """Gives up a request, even one whose stream has just begun."""
    if request.cancel() or request.cancelled() or request.exception():
        return
    if isinstance(response := request.result(), Response) and response.stream:
        response.stream.close()


def _checked(token: object) -> str:
    if not isinstance(token, str) or not re.fullmatch("[ -~]+", token := token.strip()):
        raise TypeError("A token must be a str with one line of ASCII, not empty")
    return token


def _address_of(node: str) -> str:
    """An address without a slash at its end. A proxy may serve the node under a path."""
    url = urlsplit(node.strip() if "://" in node else f"http://{node.strip()}")
    if url.scheme not in ("http", "https") or not url.hostname:
        raise ValueError(f"{node!r} is no address of a node, like http://localhost:1109")
    host = f"[{url.hostname}]" if ":" in url.hostname else url.hostname.encode("idna").decode()
    port = "" if url.port in (None, 443 if url.scheme == "https" else 80) else f":{url.port}"
    return f"{url.scheme}://{host}{port}{url.path.rstrip('/')}"


def _lost(node: str, cause: BaseException, is_sent: bool) -> AyderError:
    inner: BaseException | None = cause
    while inner is not None and not isinstance(inner, ssl.SSLError):
        inner = inner.__cause__ or inner.__context__
    # A handshake that a dying node cuts off may pass; a certificate or a protocol does not.
    is_untrusted = isinstance(inner, ssl.SSLCertVerificationError) or any(
        word in str(inner) for word in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
    )
    code = "untrusted" if is_untrusted and not is_sent else "unreachable"
    message = f"No reply from {node}: {str(cause) or type(cause).__name__}"
    return with_outcome(AyderError(code, message), is_sent)


def _error_of(response: Response) -> AyderError:
    status = response.status
    with suppress(ValueError, KeyError, TypeError):
        reply = json.loads(response.content)
        # A gateway's own JSON can have an `error` too, and says nothing about the outcome.
        if reply["ok"] is False:
            return AyderError(reply["error"], reply["message"], status, reply)
    seconds = response.headers.get(b"retry-after", b"")
    asked = {"retry_after": int(seconds)} if seconds.isdigit() and int(seconds) > 0 else None
    error = AyderError("bad_reply", f"Status {status}: {response.excerpt}", status, asked)
    return with_outcome(error, status >= 500)
