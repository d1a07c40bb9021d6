"""Spans of OpenTelemetry, by its conventions for messaging."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

from ._errors import AyderError, reason_of
from ._records import Message, Wire

LINKS_MAX = 128


def untraced() -> AbstractContextManager[object]:
    """Hides queries from OpenTelemetry's instrumentation, if the application has that."""
    tools = sys.modules.get("opentelemetry.instrumentation.utils")
    hiding: AbstractContextManager[object] = getattr(
        tools, "suppress_instrumentation", nullcontext
    )()
    return hiding


class Tracing:
    """The spans of a client that makes none."""

    def headers(self) -> dict[str, str]:
        """The headers that carry the current span."""
        return {}

    def sending(self, topic: str, count: int) -> AbstractContextManager[object]:
        return nullcontext()

    def processing(
        self, group: str, messages: Sequence[Message], is_job: bool, start_ns: int | None = None
    ) -> AbstractContextManager[object]:
        return nullcontext()


class OpenTelemetry(Tracing):
    """Spans by the application's tracer provider."""

    def __init__(self) -> None:
        try:
            from opentelemetry import trace
            from opentelemetry.trace.propagation import tracecontext
        except ImportError as cause:
            raise ImportError("trace=True needs the package opentelemetry-api") from cause
        self._api = trace
        self._tracer = trace.get_tracer("ayder")
        # Not the global propagator: baggage would be stored for as long as the record.
        self._propagator = tracecontext.TraceContextTextMapPropagator()

    def headers(self) -> dict[str, str]:
        carrier: dict[str, str] = {}
        self._propagator.inject(carrier)
        return carrier

    def sending(self, topic: str, count: int) -> AbstractContextManager[object]:
        more = {"batch.message_count": count} if count != 1 else {}
        return self._span("send", topic, more, kind=self._api.SpanKind.PRODUCER)

    def processing(
        self, group: str, messages: Sequence[Message], is_job: bool, start_ns: int | None = None
    ) -> AbstractContextManager[object]:
        first = messages[0]
        contexts = [self._propagator.extract(message.headers) for message in messages]
        origins = (self._api.get_current_span(one).get_span_context() for one in contexts)
        distinct = {origin.span_id: origin for origin in origins if origin.is_valid}
        more: Wire = {"consumer.group.name": group}
        if is_job:
            more |= {
                "destination.partition.id": str(first.partition),
                "message.id": f"{first.partition}/{first.offset}",
            }
        else:
            more |= {"batch.message_count": len(messages)}
        return self._span(
            "process",
            first.topic,
            more,
            kind=self._api.SpanKind.CONSUMER,
            start_time=start_ns,
            links=[self._api.Link(origin) for origin in distinct.values()][:LINKS_MAX],
            # A job continues its producer's trace. A page has many, and begins one of its own.
            context=contexts[0] if is_job else self._propagator.extract({}),
        )

    @contextmanager
    def _span(self, operation: str, topic: str, more: Wire, **options: Any) -> Iterator[None]:
        attributes = {
            "system": "ayder",
            "operation.name": operation,
            "operation.type": operation,
            "destination.name": topic,
            **more,
        }
        with self._tracer.start_as_current_span(
            f"{operation} {topic}",
            attributes={f"messaging.{name}": value for name, value in attributes.items()},
            record_exception=False,
            set_status_on_exception=False,
            **options,
        ) as span:
            try:
                yield
            # The SDK would leave out the cancellation of a handler whose time is over.
            except BaseException as error:
                kind = error.code if isinstance(error, AyderError) else type(error).__qualname__
                span.set_attribute("error.type", kind)
                span.record_exception(error)
                span.set_status(self._api.Status(self._api.StatusCode.ERROR, reason_of(error)))
                raise
