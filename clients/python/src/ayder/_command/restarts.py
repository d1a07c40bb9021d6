"""The rule for children that fail, which is that of `restarts.ts`.

A child idles before its first task, so that a fault of the module kills it while no task can be
blamed.
"""

from __future__ import annotations

FIRST_IDLE_SECONDS = 0.5
IDLE_SECONDS_MIN = 1
IDLE_SECONDS_MAX = 5
PAUSE_SECONDS = 0.25
FAILED_STARTS_MAX = 3
# A child that has served for so long has started well, even if no task came.
PROVEN_SECONDS = 60


class Restarts:
    """Decides how the next child of one place starts."""

    def __init__(self) -> None:
        self.pause = 0.0
        """The seconds before it starts."""
        self.idle = FIRST_IDLE_SECONDS
        """The seconds between its loading and its first task."""
        self._failed_starts = 0

    @property
    def is_hopeless(self) -> bool:
        return self._failed_starts >= FAILED_STARTS_MAX

    def note(self, has_crashed: bool, tasks: int, served: float) -> None:
        """A child has ended, which has begun `tasks`, and was open to them for `served` seconds."""
        is_failed_start = has_crashed and tasks == 0 and served < PROVEN_SECONDS
        self._failed_starts = self._failed_starts + 1 if is_failed_start else 0
        self.pause = PAUSE_SECONDS * 2**self._failed_starts if is_failed_start else 0
        # After an early crash, the next child idles past the age at which this one died.
        early = served if served < IDLE_SECONDS_MAX else 0
        idle = min(IDLE_SECONDS_MAX, IDLE_SECONDS_MIN + 2 * early)
        if is_failed_start:
            self.idle = max(self.idle, idle)
        else:
            self.idle = idle if has_crashed else 0
