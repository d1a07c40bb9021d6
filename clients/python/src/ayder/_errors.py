"""The one exception that calls of the client raise."""

from __future__ import annotations

import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

TRACE_CHARS_MAX = 4000
_OWN_PACKAGES = (__package__, f"{__package__}._tasks")


class AyderError(Exception):
    """A call has failed.

    `code` is one of the HTTP API, `unreachable` if no node has answered in time, `untrusted` if TLS
    has failed, `bad_reply` if something else has answered, or `timed_out` at the end of a tail's or
    a watch's time. `status` is 0 without a reply.
    """

    def __init__(
        self, code: str, message: str, status: int = 0, reply: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.status = status
        self.reply = dict(reply or {})
        self.results: list[Any] = []
        """For `produce_many`: a `Produced` or an `AyderError` for each record that was tried."""

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"

    @property
    def is_outcome_unknown(self) -> bool:
        """Whether the write may be stored, now or later. After any other error it is not."""
        return self.reply.get("outcome") == "unknown"

    @property
    def is_retriable(self) -> bool:
        """Whether the same call may soon succeed."""
        return self.code == "unreachable" or self.status in (307, 308, 429, 502, 503, 504)


class ChildFailure(Exception):
    """A failure in a worker's child, as `failure_of` has described it there."""

    def __init__(self, fields: dict[str, str]) -> None:
        super().__init__(fields.get("stack_trace", fields["reason"]))
        self.fields = fields


def with_outcome(error: AyderError, may_be_stored: bool) -> AyderError:
    """The last error of a call, with what is known about all its attempts together."""
    outcome = "unknown" if may_be_stored else "not_written"
    copy = AyderError(error.code, error.message, error.status, {**error.reply, "outcome": outcome})
    copy.__cause__ = error.__cause__
    return copy


def is_transient(error: BaseException) -> bool:
    """Whether a loop should go on. An operator can mend a full disk while it waits."""
    return isinstance(error, AyderError) and (error.is_retriable or error.status >= 500)


@contextmanager
def unless(*codes: str) -> Iterator[None]:
    """Suppresses the errors with these codes."""
    try:
        yield
    except AyderError as error:
        if error.code not in codes:
            raise


def reason_of(reason: object) -> str:
    """A short text for whatever a handler raises or gives as a reason."""
    if isinstance(reason, ChildFailure):
        return reason.fields["reason"]
    try:
        name = f"{type(reason).__name__}: " if isinstance(reason, BaseException) else ""
        return f"{name}{reason}"[:1000].encode(errors="replace").decode()
    except Exception:
        return "An error that has no text"


def failure_of(reason: object) -> dict[str, Any]:
    """The fields by which a settlement says why an attempt has failed."""
    if isinstance(reason, ChildFailure):
        return dict(reason.fields)
    head, trace = reason_of(reason), _trace_of(reason)
    return {"reason": head} if trace == head else {"reason": head, "stack_trace": trace}


def _trace_of(reason: object) -> str:
    """The short text, and for a raised exception then its stack trace, or the end of that."""
    head = reason_of(reason)
    if not isinstance(reason, BaseException):
        return head
    frames = reason.__traceback__
    while frames and frames.tb_frame.f_globals.get("__package__") in _OWN_PACKAGES:
        frames = frames.tb_next
    if frames is None:
        return head
    try:
        lines = traceback.format_exception(type(reason), reason, frames)
    except Exception:
        return head
    # A long message, or a long line of source, must not push the frames out.
    trace = "".join(line if len(line) < 500 else f"{line[:500]}…\n" for line in lines).rstrip()
    room = TRACE_CHARS_MAX - len(head) - 2
    trace = trace if len(trace) <= room else f"…{trace[-room:]}"
    return f"{head}\n{trace}".encode(errors="replace").decode()
