"""Results as keys that expire, and the wait for them."""

from __future__ import annotations

import json
import math
import queue
from base64 import b64decode
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import aclosing, closing, suppress
from functools import partial
from time import monotonic
from typing import Any

from celery import states
from celery.backends.base import KeyValueStoreBackend
from celery.exceptions import TimeoutError as ResultTimeout
from kombu.exceptions import EncodeError, OperationalError

from .. import _keys
from .._cluster import Call, query_of, segment_of
from .._errors import is_transient, unless
from .._records import Wire, bytes_of, ms_of
from .._runtime import runtime
from .._streams import follow
from .._waiting import Queue
from ._address import address_of
from ._pieces import Overflow
from ._settings import result_warnings
from ._site import Step, T, site_of

# What one read returns, whatever size the node allows for a value.
READABLE_BYTES = 16 << 20
LOOK_SECONDS = 0.5
# The fields of a result that stay in its own key, however large the others are.
ESSENTIALS = ("status", "result", "traceback", "date_done", "task_id")
OVERFLOW = "ayder_overflow"


class Results(KeyValueStoreBackend):
    key_t = str
    supports_autoexpire = supports_native_join = True

    def __init__(self, app: Any = None, url: str | None = None, **options: Any) -> None:
        super().__init__(app=app, url=url, **options | {"expires_type": float})
        self._address = address_of(url or "ayder://")
        self._site = site_of(self._address)
        self._namespace = f"{self._site.prefix}.results"
        self._unstored: dict[str, bytes | None] = {}
        """The result of the member that is ending a chord, for errbacks that run inside it."""
        self._overflow = Overflow(self._site, self._namespace)
        for warning in result_warnings(self):
            self._site.cluster.warn(warning)

    def __reduce__(self, args: tuple[Any, ...] = (), kwargs: Wire | None = None) -> Any:
        return super().__reduce__(
            args, {**(kwargs or {}), "url": self.url, "expires": self.expires}
        )

    def as_uri(self, include_password: bool = False) -> str:
        return self._address.url(self._address.token if include_password else "**")

    def exception_safe_to_retry(self, exc: BaseException) -> bool:
        return is_transient(exc.__cause__ or exc)

    def get(self, key: str) -> bytes | None:
        return self.mget([key])[0]

    def mget(self, keys: Sequence[str]) -> list[bytes | None]:
        found = zip(keys, self._site.run(lambda: self._read(keys)), strict=True)
        return [self._unstored.get(key) or (it.value if it else None) for key, it in found]

    def set(self, key: str, value: str | bytes) -> None:
        self._site.run(lambda: self._put(key, bytes_of(value)))

    def delete(self, key: str) -> None:
        self._site.run(lambda: _keys.delete(self._site.cluster, f"{self._namespace}/{key}"))
        self._site.run(lambda: self._overflow.delete(key))

    def decode(self, payload: Any) -> Any:
        data = super().decode(payload)
        if isinstance(data, dict) and (names := data.pop(OVERFLOW, None)):
            data |= super().decode(self._site.run(lambda: self._overflow.read(names))) or {}
        return data

    def _spilled(self, key: str, data: Wire, refusal: Exception, request: Any = None) -> Wire:
        """Stores fields apart, and returns the one by which `decode` finds them."""
        whole = bytes_of(self.encode(data))
        step = partial(self._overflow.store, key, whole, refusal, self.expires)
        return {OVERFLOW: self._run_for(request, step)}

    def _save_group(self, group_id: str, result: Any) -> Any:
        key, data = self.get_key_for_group(group_id), {"result": result.as_tuple()}
        try:
            self.set(key, self.encode(data))
        except EncodeError as refusal:
            self.set(key, self.encode(self._spilled(key, data, refusal)))
        return result

    async def _read(self, keys: Sequence[str]) -> list[_keys.Entry | None]:
        with unless(*["limit_exceeded"] * (len(keys) > 1)):
            return await _keys.get_many(
                self._site.cluster, [f"{self._namespace}/{it}" for it in keys]
            )
        return await self._read(keys[: len(keys) // 2]) + await self._read(keys[len(keys) // 2 :])

    async def _put(self, key: str, value: bytes, cas: int | None = None) -> bool:
        query = query_of(cas=cas, ttl_ms=ms_of(self.expires or None))
        with unless("cas_mismatch"):
            path = f"/kv/{self._namespace}/{segment_of(key)}{query}"
            await self._site.cluster.send(Call("PUT", path, value, True))
            return True
        return False

    def _store_result(
        self,
        task_id: str,
        result: Any,
        state: str,
        traceback: Any = None,
        request: Any = None,
        **_: Any,
    ) -> Any:
        def store(outcome: bytes) -> None:
            self._replace(task_id, outcome, request)

        meta = self._get_result_meta(result, state, traceback, request)
        self._fitted(store, task_id, meta, request)
        return result

    def _fitted(self, store: Callable[[bytes], T], task_id: str, meta: Wire, request: Any) -> T:
        """Stores an outcome. Raises only for a value that is too large by itself."""

        def attempt(fields: Wire) -> T:
            outcome = bytes_of(self.encode(fields | {"task_id": str(task_id)}))
            if len(outcome) > READABLE_BYTES:
                raise EncodeError(f"Too large for Ayder: a result of {len(outcome)} bytes")
            return store(outcome)

        state = meta["status"]
        try:
            return attempt(meta)
        except EncodeError as refusal:
            rest = {name: value for name, value in meta.items() if name not in ESSENTIALS}
            meta = {name: meta[name] for name in meta.keys() - rest.keys()} | {"children": []}
            # Each report of progress would leave pieces behind.
            if state in states.READY_STATES and any(rest.values()):
                with suppress(EncodeError):
                    meta |= self._spilled(self.get_key_for_task(task_id), rest, refusal, request)
        try:
            return attempt(meta)
        except EncodeError as error:
            if state not in states.EXCEPTION_STATES:
                raise
            short = self.encode_result(EncodeError(f"{error}: {meta['result']!r:.500}"), state)
        return attempt(meta | {"result": short, "traceback": None})

    def _run_for(self, request: Any, step: Step[T]) -> T:
        """Only a worker has a request, and it waits for as long as it takes."""
        return self._site.run(step, is_patient=request is not None)

    def _replace(self, task_id: str, outcome: bytes, request: Any) -> None:
        """A success is final. Most tasks store one state, so it writes before it reads."""
        key, cas = self.get_key_for_task(task_id), 0
        while not self._run_for(request, partial(self._put, key, outcome, cas)):
            [entry] = self._run_for(request, lambda: self._read([key]))
            if entry and self.decode(entry.value)["status"] == states.SUCCESS:
                return
            cas = entry.cas if entry else 0

    def wait_for_pending(
        self,
        result: Any,
        timeout: float | None = None,
        on_message: Callable[[Wire], object] | None = None,
        on_interval: Callable[[], object] | None = None,
        callback: Any = None,
        propagate: bool = True,
        **_: Any,
    ) -> Any:
        self._ensure_not_eager()
        with closing(self._values(self.get_key_for_task(result.id), timeout)) as values:
            for value in values:
                meta = self.decode_result(value) if value else {"status": None}
                if value and on_message:
                    on_message(meta)
                # It raises the error of a parent, which callers expect in place of a chord's.
                if on_interval and meta["status"] != states.SUCCESS:
                    on_interval()
                if meta["status"] in states.READY_STATES:
                    result._maybe_set_cache(meta)
                    return result.maybe_throw(propagate=propagate, callback=callback)
        raise ResultTimeout("The operation timed out.")

    def _values(self, key: str, timeout: float | None) -> Generator[bytes | None, None, None]:
        """Yields each value of a key, and None in the pauses."""
        end = monotonic() + (math.inf if timeout is None else timeout)
        # A watch may not even begin within a short wait.
        if key in self._unstored or (timeout is not None and timeout < LOOK_SECONDS):
            yield self.get(key)
        arrived: Queue[bytes] = Queue()
        watch = runtime().submit(self._watch(key, arrived.put))
        try:
            while (left := end - monotonic()) > 0:
                value = None
                with suppress(queue.Empty):
                    value = arrived.get(timeout=min(left, LOOK_SECONDS))
                if value is None and watch.done():
                    raise OperationalError(str(watch.exception())) from watch.exception()
                yield value
        finally:
            watch.cancel()

    async def _watch(self, key: str, tell: Callable[[bytes], None]) -> None:
        path = f"/kv/{self._namespace}{query_of(watch=1, prefix=key)}&from=start"
        async with aclosing(follow(self._site.cluster, path, lambda: None)) as arrivals:
            async for events in arrivals:
                for wire in (json.loads(it["data"]) for it in events if it.get("event") == "put"):
                    if wire["key"] == key:
                        tell(b64decode(wire["value"]))

    def iter_native(self, result: Any, interval: float = 0.5, **options: Any) -> Iterator[Any]:
        """Polls, the more often the smaller the group is."""
        members = {it.id: it for it in result.results}
        interval = min(interval or LOOK_SECONDS, 0.05 + len(members) / 1000)
        for task_id, meta in super().iter_native(result, interval=interval, **options):
            if isinstance(meta, dict):
                members[task_id]._maybe_set_cache(dict(meta))
            yield task_id, meta
