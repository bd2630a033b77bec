"""Log errors."""

from __future__ import annotations


class LogUnavailable(Exception):
    """The log server does not respond or cannot write. The request may have been applied."""


class LogDamaged(Exception):
    """Records are missing. Nothing was deleted."""


class AnotherWriter(Exception):
    """Another writer appended to the log, so this node's in-memory state is stale."""


class RecordsLost(Exception):
    """A replicated log no longer has records that this node has seen in it."""
