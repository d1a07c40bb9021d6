"""The bindings of exchanges. They are keys, and senders match them."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic
from typing import NamedTuple

from .. import _keys
from ._site import Site, plain

FRESH_SECONDS = 1


class Binding(NamedTuple):
    exchange: str
    kind: str
    pattern: str = ""
    queue: str = ""
    """Empty for the one binding that stands for all temporary queues of the exchange."""
    top: int | None = None

    def matches(self, key: str) -> bool:
        if self.kind != "topic":
            return self.kind == "fanout" or self.pattern == key
        words = key.split(".") if key else []
        # The numbers of words that the pattern so far can have taken.
        taken = {0}
        for part in self.pattern.split(".") if self.pattern else ():
            if part == "#" and taken:
                taken = set(range(min(taken), len(words) + 1))
            else:
                taken = {at + 1 for at in taken if at < len(words) and part in ("*", words[at])}
        return len(words) in taken


class Routes:
    def __init__(self, site: Site) -> None:
        self._cluster, self._namespace = site.cluster, f"{site.prefix}.bindings"
        self._known: dict[str, tuple[float, list[Binding]]] = {}

    async def bind(self, binding: Binding) -> None:
        entry = await _keys.get(self._cluster, key := self._key_of(binding))
        if entry is None or Binding(*entry.json()) != binding:
            await _keys.put(self._cluster, key, binding)
        self._known.clear()

    async def unbind(self, is_meant: Callable[[Binding], bool]) -> None:
        for binding in filter(is_meant, await self._read("")):
            await _keys.delete(self._cluster, self._key_of(binding))
        self._known.clear()

    async def matching(self, exchange: str, key: str) -> list[Binding]:
        def among(bindings: list[Binding]) -> list[Binding]:
            return [it for it in bindings if not it.queue or it.matches(key)]

        until, bindings = self._known.get(exchange, (0, []))
        if monotonic() > until or not among(bindings):
            bindings = await self._read(f"{plain(exchange)}/")
            if bindings:
                self._known[exchange] = monotonic() + FRESH_SECONDS, bindings
        return among(bindings)

    async def _read(self, prefix: str) -> list[Binding]:
        pages = _keys.entries(self._cluster, f"{self._namespace}/{prefix}")
        return [Binding(*entry.json()) async for page in pages for entry in page]

    def _key_of(self, it: Binding) -> str:
        return f"{self._namespace}/{plain(it.exchange)}/{plain(it.queue)}:{plain(it.pattern)}"
