"""Kombu's transport: connects, and wakes Celery's loop when a channel has messages."""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from functools import cached_property
from importlib.metadata import version
from time import monotonic
from typing import Any

from kombu.exceptions import OperationalError
from kombu.transport import virtual
from kombu.utils.compat import detect_environment

from .._cluster import Call
from ._address import address_of
from ._broker import Broker, broker_of, refusal
from ._channel import Channel
from ._settings import broker_warnings, haste_of
from ._site import hurrying, is_in_task, site_of


class Bell:
    """A pair of sockets, on which every kind of Celery's loops can wait."""

    def __init__(self) -> None:
        self.reader, self._writer = socket.socketpair()
        self._writer.setblocking(False)

    def ring(self) -> None:
        with suppress(OSError):
            self._writer.send(b".")

    def wait(self, seconds: float | None) -> None:
        self.reader.settimeout(seconds)
        with suppress(TimeoutError, BlockingIOError):
            self.reader.recv(4096)

    def close(self) -> None:
        self._writer.close()
        self.reader.close()


class Transport(virtual.Transport):
    """For `broker_url = "ayder://…"`."""

    Channel = Channel
    can_parse_url = True
    default_port = 1109
    driver_name = "ayder"
    # Celery has mingle, gossip and `worker_disable_prefetch` only for types that it knows.
    driver_type = "redis"
    implements = virtual.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(("direct", "topic", "fanout"))
    )
    connection_errors = (*virtual.Transport.connection_errors, ConnectionError, OperationalError)
    # A failed send was repeated already. Kombu's repeat would lack its idempotency key.
    recoverable_connection_errors = (*virtual.Transport.connection_errors, ConnectionError)

    def __init__(self, client: Any, **options: Any) -> None:
        super().__init__(client, **options)
        self._address = address_of(";".join(client.alt) or client.hostname or "", client.password)
        if client.ssl:
            raise refusal("broker_use_ssl: use ayders://, with ?ca=FILE for your own authority")
        # `inspect stats` shows the host name, and hides the password.
        client.hostname, client.password = self._address.url(), self._address.token
        client.alt, client.cycle = [], None
        self._hub: Any = None
        self._hub_pid = self._turn = 0

    @property
    def broker(self) -> Broker:
        return broker_of(site_of(self._address))

    @cached_property
    def bell(self) -> Bell:
        return Bell()

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        return self._address.url(self._address.token if include_password else mask)

    def driver_version(self) -> str:
        return version("ayder")

    def establish_connection(self) -> Any:
        site = self.broker.site
        for warning in broker_warnings(self.client):
            site.cluster.warn(warning)
        call = Call("GET", "/auth/token", timeout=self.client.connect_timeout)
        try:
            if not is_in_task():
                with hurrying(haste_of(self.client)):
                    site.run(lambda: site.cluster.send(call))
        except OperationalError as error:
            raise ConnectionError(str(error)) from error
        return super().establish_connection()

    def close_connection(self, connection: Any) -> None:
        super().close_connection(connection)
        if bell := self.__dict__.pop("bell", None):
            self._leave_hub(bell)
            bell.close()

    def _leave_hub(self, bell: Bell) -> None:
        # A child shares its parent's epoll.
        if self._hub is not None and self._hub_pid == os.getpid():
            self._hub.remove(bell.reader)
        self._hub = None

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:
        self._hub, self._hub_pid = loop, os.getpid()
        loop.add_reader(self.bell.reader, self._on_bell, self.bell)

    def _on_bell(self, bell: Bell) -> None:
        # One message for each turn, so that acknowledgements and signals get theirs.
        if not self._deliver_one():
            bell.wait(0)
            if self._deliver_one():
                bell.ring()

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:
        end = None if timeout is None else monotonic() + timeout
        while not self._deliver_one():
            left = None if end is None else end - monotonic()
            if left is not None and left <= 0:
                raise TimeoutError
            self.bell.wait(left)
            # The gevent pool acknowledges only between two calls.
            if detect_environment() != "default" and any(it.is_full for it in self.channels):
                self._deliver_one()
                return

    def _deliver_one(self) -> bool:
        self._turn = (self._turn + 1) % (len(self.channels) or 1)
        return any(it.deliver() for it in self.channels[self._turn :] + self.channels[: self._turn])
