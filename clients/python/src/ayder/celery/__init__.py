"""Ayder as the broker and the result backend of Celery. Either works without the other."""

from kombu.transport import TRANSPORT_ALIASES

from ._backend import Backend
from ._transport import Transport

__all__ = ["Backend", "Transport"]

# `inspect conf` and `report` look the transport up by the URL alone, to hide the token.
TRANSPORT_ALIASES.update(dict.fromkeys(("ayder", "ayders"), f"{__name__}:Transport"))
