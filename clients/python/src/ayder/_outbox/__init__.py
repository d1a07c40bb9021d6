"""Sends records with a commit of PostgreSQL.

The application writes them into a table, and a relay moves them to their topics. The JavaScript
client shares the table and the locks.
"""

from .relay import RelayHealth, Relaying
from .table import AsyncOutbox, Outbox, OutboxOptions

__all__ = ["AsyncOutbox", "Outbox", "OutboxOptions", "RelayHealth", "Relaying"]
