"""Ayder as the broker and the result backend of Celery. Either works without the other."""

# For a bundle that has lost its entry points.
import _ayder_kombu  # noqa: F401

from ._backend import Backend
from ._transport import Transport

__all__ = ["Backend", "Transport"]
