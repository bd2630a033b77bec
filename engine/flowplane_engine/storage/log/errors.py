"""Log errors."""

from __future__ import annotations


class LogUnavailable(Exception):
    """The log server does not respond or cannot write. The request may have been applied."""


class StorageDisabled(LogUnavailable):
    """A write has found no space. The log server still responds, but stores nothing until it is started again."""


class LogDamaged(Exception):
    """Records are missing. Nothing was deleted."""


class AnotherWriter(Exception):
    """Another writer appended to the log, so this node's in-memory state is stale."""


class RecordsLost(Exception):
    """A replicated log no longer has records that this node has seen in it."""
