"""What `Ayder` and `AsyncAyder` share: their settings, and the parts that do the work."""

from __future__ import annotations

import os
import ssl
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Generic, Protocol, TypeVar

from ._cluster import Cluster
from ._producer import Producer
from ._records import Duration, encoder_of, seconds_of
from ._tracing import OpenTelemetry, Tracing


class Timed(Protocol):
    timeout: float
    """The deadline of one call."""


Core = TypeVar("Core", bound=Timed)


class Facade(Generic[Core]):
    """Has methods that run coroutines on the private loop, with `_core` as their first argument."""

    def __init__(self, core: Core) -> None:
        self._core = core


class Client(Facade[Cluster]):
    """A client of one cluster. All threads may share it, and it has nothing to close."""

    def __init__(
        self,
        nodes: str | Iterable[str] = "http://localhost:1109",
        token: str | Callable[[], str] = "dev",
        *,
        timeout: Duration = 30,
        silence: Duration = 1,
        verify: str | os.PathLike[str] | ssl.SSLContext | bool = True,
        trace: bool = False,
        json_default: Callable[[Any], object] | None = None,
    ) -> None:
        """
        Args:
            nodes: The HTTP addresses of some or all nodes, as a list or with commas.
            token: A function is called for the first request, and again after a refusal.
                While it returns an expired token, a call waits for up to `timeout`.
            timeout: The deadline of each call, with all its attempts.
            silence: A node that answers nothing for twice this long counts as lost.
            verify: The file of a certificate authority to trust, or the settings of TLS.
            trace: Whether records and handlers take part in the traces of OpenTelemetry.
            json_default: Converts a value that JSON cannot hold, as `default` of `json.dumps`.
        """
        if not isinstance(verify, ssl.SSLContext | bool):
            verify = ssl.create_default_context(cafile=os.fspath(verify))
        seconds = (seconds_of(timeout), seconds_of(silence))
        if 0 in seconds:
            raise ValueError("timeout and silence must be longer than 0")
        addresses = nodes.split(",") if isinstance(nodes, str) else nodes
        super().__init__(Cluster(addresses, token, *seconds, verify, encoder_of(json_default)))
        self._producer = Producer(self._core)
        self._tracing = OpenTelemetry() if trace else Tracing()


def listed(values: Iterable[object]) -> list[object]:
    """The values of `produce_many`. One value would silently become its characters or keys."""
    if isinstance(values, str | bytes | bytearray | Mapping):
        raise TypeError("produce_many takes a list of values or records; use produce for one")
    return list(values)
