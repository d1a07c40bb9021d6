"""What becomes of Celery's settings: each is honoured, has no meaning here, or gets a warning."""

from __future__ import annotations

import math
import sys
from collections.abc import Iterator
from types import FrameType
from typing import Any

from kombu import Producer

from .._cluster import Haste
from ._messages import band_of_step
from ._site import BANDS

HONOURED = {
    *("priority_steps", "queue_order_strategy", "socket_timeout", "socket_connect_timeout"),
    # Kombu's own. It also copies each send's retry policy among the options.
    *("max_retries", "interval_start", "interval_step", "interval_max", "connect_retries_timeout"),
    *("errback", "callback", "on_revive", "retry_errors"),
}
MEANINGLESS = {
    *("visibility_timeout", "ack_emulation", "unacked_key", "unacked_index_key"),
    *("unacked_mutex_key", "unacked_mutex_expire", "unacked_restore_limit"),
    *("unacked_restore_interval", "unacked_restore_throttle"),
    *("sep", "fanout_prefix", "fanout_patterns", "body_encoding", "client_name"),
    *("polling_interval", "health_check_interval", "reauth_check_interval", "retry_on_timeout"),
    *("socket_keepalive", "socket_keepalive_options", "confirm_publish"),
    *("master_name", "min_other_sentinels", "sentinel_kwargs", "sentinel_fanout_compat"),
}
IN_THE_URL = "put it into the URL"
OWN_PREFIX = "the path of the URL keeps applications apart"
OWN_TIMEOUT = "the URL's option timeout limits each call"
NO_POOL = "each request under way has its own connection"
HINTS = {
    "global_keyprefix": OWN_PREFIX,
    "max_connections": NO_POOL,
    "deadletter_queue": "a task without a queue raises OperationalError",
    "retry_policy": OWN_TIMEOUT,
}
OF_REDIS = {
    **dict.fromkeys(("host", "port", "password"), IN_THE_URL),
    **dict.fromkeys(("socket_timeout", "socket_connect_timeout"), OWN_TIMEOUT),
    "db": OWN_PREFIX,
    "max_connections": NO_POOL,
    "backend_use_ssl": "use ayders://",
    "backend_credential_provider": "put the token into the URL",
}
ORDERS = ("round_robin", "priority", "sorted")
# Celery's and Kombu's defaults, which say nothing about a sender's wishes.
DEFAULT_CONNECT_SECONDS = (4, 5)
DEFAULT_REDIS_SECONDS = 120


def _ignored(setting: str, hint: str | None) -> str:
    return f"Ayder ignores {setting}" + (f": {hint}" if hint else "")


def steps_of(connection: Any) -> list[int]:
    """`priority_steps`; empty if it is not set, or no list of numbers."""
    try:
        return sorted({int(step) for step in connection.transport_options["priority_steps"]})
    except (KeyError, TypeError, ValueError):
        return []


def broker_warnings(connection: Any) -> Iterator[str]:
    options = connection.transport_options
    for name in options.keys() - HONOURED - MEANINGLESS:
        yield _ignored(f"{name} in broker_transport_options", HINTS.get(name))
    if connection.virtual_host not in (None, "", "/"):
        yield _ignored("broker_vhost", OWN_PREFIX)
    if (
        connection.port not in (None, connection.transport.default_port)
        and f":{connection.port}" not in connection.hostname
    ):
        yield _ignored("broker_port", IN_THE_URL)
    if options.get("queue_order_strategy", ORDERS[0]) not in ORDERS:
        yield _ignored("this queue_order_strategy", "queues are served in the order of their list")
    steps = steps_of(connection)
    if options.get("priority_steps") and not steps:
        yield _ignored("priority_steps", "it must be a list of numbers")
    if len(steps) > BANDS:
        bands: list[list[int]] = [[] for _ in range(BANDS)]
        for index, step in enumerate(steps):
            bands[band_of_step(index, len(steps))].append(step)
        shared = " and ".join(str(band) for band in bands if len(band) > 1)
        yield f"Ayder has {BANDS} priority bands, so these priority_steps share one: {shared}"


def result_warnings(backend: Any) -> Iterator[str]:
    conf = backend.app.conf
    known = MEANINGLESS | {"global_keyprefix", "result_chord_ordered"}
    for name in (conf.result_backend_transport_options or {}).keys() - known:
        yield _ignored(f"{name} in result_backend_transport_options", HINTS.get(name))
    for name, hint in OF_REDIS.items():
        value = conf.get(f"redis_{name}")
        if value and (name, value) != ("socket_timeout", DEFAULT_REDIS_SECONDS):
            yield _ignored(f"redis_{name}", hint)
    # From 5.7 on, Celery warns itself.
    if conf.result_compression and not hasattr(backend, "supports_result_compression"):
        yield _ignored("result_compression", None)


def haste_of(connection: Any) -> Haste | None:
    """The time limits of the caller's send, if it has explicit timeouts and no retries."""
    if (send := _arguments_of_send()) is None:
        return None
    options = connection.transport_options
    if send.get("retry") and (send.get("retry_policy") or {}).get("max_retries") != 0:
        for name in options.keys() & {"socket_timeout", "socket_connect_timeout"}:
            warning = _ignored(f"{name} for sends with retries", OWN_TIMEOUT)
            connection.transport.broker.site.cluster.warn(warning)
        return None
    whole = send.get("timeout") or options.get("socket_timeout")
    connect = options.get("socket_connect_timeout")
    if not connect and connection.connect_timeout not in DEFAULT_CONNECT_SECONDS:
        connect = connection.connect_timeout
    return Haste(float(whole or math.inf), float(connect or math.inf))


def _arguments_of_send() -> dict[str, Any] | None:
    """Those of `Producer.publish`, from the stack: Kombu tells no transport whether to retry."""
    # Tracers replace that attribute, so its code object is no use. Without a match, the send keeps
    # retrying.
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        if (
            frame.f_globals.get("__name__") == "kombu.messaging"
            and frame.f_code.co_name == "publish"
            and isinstance(frame.f_locals.get("self"), Producer)
        ):
            return frame.f_locals if "retry" in frame.f_locals else None
        frame = frame.f_back
    return None
