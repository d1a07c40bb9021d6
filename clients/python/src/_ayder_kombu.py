"""Lets `ayder://` alone select the transport.

Kombu has no entry point for transports, but loads those of serializers in every application. So
this module lies outside the package, and imports nothing of it.
"""

from contextlib import suppress

with suppress(Exception):
    from kombu.transport import TRANSPORT_ALIASES

    for scheme in ("ayder", "ayders"):
        TRANSPORT_ALIASES.setdefault(scheme, "ayder.celery:Transport")

# Without an encoder and a decoder, it can neither be chosen nor accept a message.
NO_SERIALIZER = (None, None, "application/x-ayder-none")
