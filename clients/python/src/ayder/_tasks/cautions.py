"""Warns of sends that work, but perhaps not as their sender thinks."""

from __future__ import annotations

import math
from contextlib import suppress
from time import monotonic

from .._cluster import Call, Cluster
from .._errors import AyderError
from .definition import DAY

RETENTION_SECONDS = 7 * DAY
READ_SECONDS = 1


class Retention:
    """Compares delays with the retention of one topic, which it reads once."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._cluster, self._topic = cluster, topic
        self._seconds: float = RETENTION_SECONDS
        self._longest = 0.0
        self._was_read = self._is_reading = False

    async def check(self, delay: float) -> None:
        if delay >= 1 and not self._was_read:
            self._was_read = self._is_reading = True
            try:
                with suppress(AyderError):
                    seconds = min(READ_SECONDS, self._cluster.deadline() - monotonic())
                    call = Call("GET", f"/broker/topics/{self._topic}", timeout=seconds)
                    topic = await self._cluster.send(call)
                    own, default = (
                        (topic.get(it) or {}).get("ttl_ms")
                        for it in ("retention", "default_retention")
                    )
                    self._seconds = (own or default or math.inf) / 1000
            finally:
                self._is_reading = False
        self.compare(delay)

    def compare(self, delay: float) -> None:
        """Makes no request, as a send through the outbox must not."""
        self._longest = max(self._longest, delay)
        if self._longest > self._seconds and not self._is_reading:
            self._cluster.warn(
                f"A task of {self._topic} is due beyond the topic's retention, and keeps all later "
                "records on the disk until then: use a timer, as debounce does"
            )
