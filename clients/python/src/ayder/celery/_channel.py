"""Kombu's channel. The private loop talks to the nodes, and callbacks run in Celery's thread."""

from __future__ import annotations

import sys
from contextlib import suppress
from queue import Empty
from typing import Any
from uuid import uuid4

from kombu.compression import compress
from kombu.exceptions import ChannelError
from kombu.serialization import registry
from kombu.transport import base, virtual
from kombu.utils.functional import maybe_list

from .._records import Wire
from .._runtime import Runtime, runtime
from .._waiting import Future
from ._broker import Broker, refusal
from ._bus import Mailbox, bus_of
from ._intake import Intake
from ._messages import is_task
from ._revokes import remember
from ._routes import Binding
from ._settings import haste_of, steps_of
from ._site import Site, Step, T, hurrying

# Half of the default size limit.
PLAIN_BYTES_MAX = 512 << 10


def _worker_state() -> Any:
    """None outside a worker, where importing it would be slow."""
    return sys.modules.get("celery.worker.state")


def _is_stopping() -> bool:
    flags = (getattr(_worker_state(), name, None) for name in ("should_stop", "should_terminate"))
    # Each is an exit code, so 0 counts.
    return any(flag is not None and flag is not False for flag in flags)


class Channel(virtual.Channel):
    # Kombu would send unacknowledged messages again. Their leases are released instead.
    do_restore = False

    def __init__(self, connection: Any, **options: Any) -> None:
        super().__init__(connection, **options)
        self._broker: Broker = connection.broker
        self._site: Site = self._broker.site
        self._client = connection.client
        self._steps = steps_of(self._client)
        self._known_intake: Intake | None = None
        # The lasting queues that are consumed, with their `no_ack`.
        self._lasting: dict[str, bool] = {}
        self._listeners: dict[str, tuple[Mailbox, Runtime, Future[None]]] = {}

    @property
    def _own_intake(self) -> Intake | None:
        """A forked child must not settle its parent's leases."""
        known = self._known_intake
        return known if known and known.owner.is_current else None

    @property
    def _intake(self) -> Intake:
        if own := self._own_intake:
            return own
        order = self._client.transport_options.get("queue_order_strategy", "round_robin")
        self._known_intake = Intake(self._broker, self.qos, order, self.connection.bell.ring)
        return self._known_intake

    @property
    def is_full(self) -> bool:
        return bool(self._lasting) and self._intake.room <= 0

    def _run(self, step: Step[T]) -> T:
        """A send may first declare its queue, and is in the same haste then."""
        with hurrying(haste_of(self._client)):
            return self._site.run(step)

    def exchange_declare(
        self, exchange: str = "", type: str = "", *more: Any, **options: Any
    ) -> None:
        if type and type not in self.exchange_types:
            raise refusal(f"exchanges of the type {type}")
        super().exchange_declare(exchange, type, *more, **options)

    def exchange_delete(self, exchange: str, if_unused: bool = False, **_: Any) -> None:
        if not if_unused:
            self._run(lambda: self._broker.routes.unbind(lambda it: it.exchange == exchange))
            self.state.exchanges.pop(exchange, None)

    def prepare_queue_arguments(self, arguments: Wire, **options: Any) -> Any:
        return base.to_rabbitmq_queue_arguments(arguments, **options)

    def queue_declare(self, queue: str = "", passive: bool = False, **options: Any) -> Any:
        queue = queue or f"amq.gen-{uuid4()}"
        if passive:
            count = self._run(lambda: self._broker.count(queue))
        elif options.get("auto_delete") or options.get("exclusive"):
            count = self._run(lambda: self._broker.declare_temporary(queue))
        else:
            count = self._run(lambda: self._broker.declare(queue, options.get("arguments") or {}))
        if count is None:
            raise ChannelError(f"NOT_FOUND - no queue {queue!r}", reply_code=404)
        return virtual.base.queue_declare_ok_t(queue, count, 0)

    def queue_bind(self, queue: str, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        binding = Binding(exchange, self.typeof(exchange).type, routing_key or "", queue)
        if exchange:
            self._run(lambda: self._broker.bind(binding))

    def queue_unbind(self, queue: str, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        def is_meant(it: Binding) -> bool:
            return (it.queue, it.exchange, it.pattern) == (queue, exchange, routing_key or "")

        if mailbox := self._broker.mailboxes.get(queue):
            mailbox.bindings = {it for it in mailbox.bindings if not is_meant(it)}
        else:
            self._run(lambda: self._broker.routes.unbind(is_meant))

    def queue_delete(
        self, queue: str, if_unused: bool = False, if_empty: bool = False, **_: Any
    ) -> None:
        # Timers and idle consumers are not counted, so neither condition can be promised.
        if (if_unused or if_empty) and queue not in self._broker.mailboxes:
            raise refusal("if_unused and if_empty")
        self._run(lambda: self._broker.delete(queue))

    def _purge(self, queue: str) -> int:
        return self._run(lambda: self._broker.purge(queue))

    def _size(self, queue: str) -> int:
        return self._run(lambda: self._broker.count(queue)) or 0

    def encode_body(self, body: str | bytes, encoding: str | None = None) -> Any:
        """Text stays readable, for the console and for SQL."""
        return (body, None) if isinstance(body, str) else super().encode_body(body, "base64")

    def basic_publish(self, message: Wire, exchange: str, routing_key: str, **_: Any) -> None:
        exchange, key = exchange or "", routing_key or ""
        if len(message["body"]) > PLAIN_BYTES_MAX and self._has_workflow(message):
            message["body"], method = compress(message["body"], "zlib")
            message["headers"] = message["headers"] | {"compression": method}
        command = self._decoded(message) if bus_of(exchange) == "control" else {}
        self._inplace_augment_message(message, exchange, key)
        with hurrying(haste_of(self._client)):
            self._broker.publish(message, exchange, key, self._steps)
        self._remember_revokes(command)

    def _decoded(self, message: Wire) -> Any:
        kind = message["content-type"]
        return registry.loads(message["body"], kind, message["content-encoding"], accept={kind})

    def _has_workflow(self, message: Wire) -> bool:
        """Whether a plain task carries other tasks or their ids, as the rest of a chain."""
        if is_task(message) and "compression" not in message["headers"]:
            with suppress(Exception):
                _args, _kwargs, workflow = self._decoded(message)
                return any(workflow.values()) or message["headers"]["task"].startswith("celery.")
        return False

    def _remember_revokes(self, command: Wire) -> None:
        if command.get("method") in ("revoke", "terminate"):
            ids = list(maybe_list(command["arguments"].get("task_id")) or ())
            self._run(lambda: remember(self._site, ids))

    def basic_consume(self, queue: str, no_ack: bool, *more: Any, **options: Any) -> None:
        super().basic_consume(queue, no_ack, *more, **options)
        owner, ring = runtime(), self.connection.bell.ring
        if (mailbox := self._broker.mailboxes.get(queue)) is None:
            self._lasting[queue] = no_ack
            self._tell(self._intake)
        elif queue not in self._listeners:
            self._listeners[queue] = mailbox, owner, owner.submit(mailbox.listen(ring))
            ring()

    def basic_cancel(self, consumer_tag: str) -> None:
        queue = self._tag_to_queue.get(consumer_tag)
        super().basic_cancel(consumer_tag)
        if queue in self._listeners:
            _, owner, listening = self._listeners.pop(queue)
            if owner.is_current:
                listening.cancel()
        elif queue in self._lasting:
            del self._lasting[queue]
            if intake := self._own_intake:
                self._tell(intake)
                for item in [it for it in list(intake.arrived) if it[0] == queue]:
                    intake.arrived.remove(item)
                    self._end(item[1]["properties"]["delivery_tag"], "release")

    def _tell(self, intake: Intake) -> None:
        queues = list(self._lasting)
        intake.owner.loop.call_soon_threadsafe(intake.consume, queues)

    def deliver(self) -> bool:
        """Hands one message to its consumer, if there is one."""
        for queue, (mailbox, _, _) in self._listeners.items():
            if mailbox.unread:
                self.connection._deliver(mailbox.unread.popleft(), queue)
                return True
        intake = self._own_intake
        while intake and intake.arrived:
            intake.is_delivering = True
            try:
                if self._hand_over(intake, *intake.arrived.popleft()):
                    return True
            finally:
                intake.is_delivering = False
                if intake.takes_one:
                    intake.owner.loop.call_soon_threadsafe(intake.wake)
        return False

    def _hand_over(self, intake: Intake, queue: str, message: Wire) -> bool:
        held = intake.leases.held.get(tag := message["properties"]["delivery_tag"])
        if queue not in self._lasting or held is None or held.is_lost:
            self._end(tag, "release")
            return False
        if self._lasting[queue]:
            self._end(tag, "ack")
        if (revoked := message.pop("revoked", None)) and (state := _worker_state()):
            state.revoked.add(revoked)
        self.connection._deliver(message, queue)
        return True

    def _get(self, queue: str, timeout: float | None = None) -> Wire:
        mailbox = self._broker.mailboxes.get(queue)
        if message := self._run(lambda: mailbox.take() if mailbox else self._intake.take(queue)):
            return message
        raise Empty

    def basic_get(self, queue: str, no_ack: bool = False, **options: Any) -> Any:
        message = super().basic_get(queue, no_ack, **options)
        if message is not None and no_ack:
            self._end(message.delivery_tag, "ack")
        return message

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        if multiple:
            raise refusal("acknowledging multiple messages at once")
        self.qos.ack(delivery_tag)
        self._end(delivery_tag, "ack")

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        message = self.qos._delivered.get(delivery_tag)
        self.qos.ack(delivery_tag)
        # `rpc://` requeues a result that it has only looked at.
        if requeue and message and (queue := message.properties.get("mailbox")):
            if mailbox := self._broker.mailboxes.get(queue):
                mailbox.unread.append(message._raw)
                mailbox.ring()
        elif requeue:
            intake = self._own_intake
            delay = {} if _is_stopping() or not intake else intake.leases.backoff_of(delivery_tag)
            reason = "Celery has requeued it, or lost its process"
            self._end(delivery_tag, "retry", reason=reason, **delay)
        else:
            self._end(delivery_tag, "reject", reason="Celery has rejected it")

    def basic_recover(self, requeue: bool = False) -> None:
        raise refusal("recover")

    def _end(self, tag: str, verb: str, **more: object) -> None:
        if intake := self._own_intake:
            intake.owner.loop.call_soon_threadsafe(lambda: intake.end(tag, verb, **more))

    def close(self) -> None:
        super().close()
        if intake := self._own_intake:
            self._known_intake = None
            self._site.run(intake.close)
