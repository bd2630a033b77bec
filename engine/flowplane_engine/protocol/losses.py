"""What the history has lost before the end of its retention. The control plane reads these names."""

from __future__ import annotations

from enum import StrEnum

import msgspec


class LossKind(StrEnum):
    """What is counted."""

    INSTANCES = "instances"
    STEPS = "steps"
    VALUES = "values"
    DECISIONS = "decisions"
    MESSAGES = "messages"
    EVENTS = "events"
    CASES = "cases"
    FILES = "files"
    # Records of a log that the view has not read, which leave a gap.
    RECORDS = "records"
    # A log that has lost an unknown number of records.
    LOG_ENDS = "log_ends"


class LossCause(StrEnum):
    """Why it was lost."""

    SIZE_LIMIT = "size_limit"
    DOCUMENT_QUOTA = "document_quota"
    DISK_SHORTAGE = "disk_shortage"
    LOG_TRUNCATED = "log_truncated"
    DAMAGE = "damage"
    LOST_DATA = "lost_data"


class Loss(msgspec.Struct, frozen=True):
    """The recent losses of one kind and cause. The names are strings, because a later release may send others."""

    kind: str
    cause: str
    count: int
    last_at: int
