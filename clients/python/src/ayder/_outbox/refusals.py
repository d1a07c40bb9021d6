"""Remembers the rows that the node has refused, and paces their next attempts.

The order of a key does not depend on this: a relay that does not know of such a row meets it first.
"""

from __future__ import annotations

import math
from time import monotonic

from .batches import Row

# The pauses after a failure that may pass, and after a refusal.
RETRY_SECONDS = 1
REFUSED_SECONDS = 5
# Each poll sends all their ids to the database.
ROWS_MAX = 10_000


class Refusals:
    """A sweep tries them again by `id`, in one round a second, so that the others keep moving."""

    def __init__(self) -> None:
        self.versions: dict[str, str] = {}
        """By `id`."""
        self._swept_id = self._sweep_at = 0.0

    @property
    def is_due(self) -> bool:
        """Whether the next round belongs to the sweep."""
        return bool(self.versions) and self._sweep_at <= monotonic()

    def skipped(self, is_sweep: bool) -> list[str]:
        """The ids that a round leaves out."""
        return [one for one in self.versions if not is_sweep or int(one) <= self._swept_id]

    def add(self, row: Row) -> bool:
        """False if there is no room for the row."""
        if len(self.versions) == ROWS_MAX and row.id not in self.versions:
            return False
        if not self.versions:
            self.swept([], False)
        self.versions[row.id] = row.version
        return True

    def keep(self, present: set[str]) -> None:
        """Forgets the rows that were updated or deleted."""
        self.versions = {one: it for one, it in self.versions.items() if it in present}

    def swept(self, rows: list[Row], has_freed: bool) -> None:
        """Moves the sweep beyond these rows. It does not pause while refused rows get stored."""
        last_id = max(self._swept_id, int(rows[-1].id) if rows else math.inf)
        is_over = all(int(one) <= last_id for one in self.versions)
        self._swept_id = 0 if is_over else last_id
        if not has_freed:
            self._sweep_at = monotonic() + (REFUSED_SECONDS if is_over else RETRY_SECONDS)
