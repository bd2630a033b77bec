"""What a preview says about an instance that can migrate, but will then differ from one that began on the target."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple


class NoticeKind(StrEnum):
    """What differs. The responses of previews have these values."""

    TIMER = "timer"
    MESSAGE = "message"
    SIGNAL = "signal"
    JOB_TYPE = "job_type"
    CALLED_PROCESS = "called_process"
    COMPENSATION = "compensation"
    JOIN = "join"


class Notice(NamedTuple):
    """One difference. Its message quotes only the models, so that many instances have the same notice."""

    kind: NoticeKind
    element_id: str
    message: str
    can_renew: bool = False


def describe_kept(label: str, old: str, new: str) -> str:
    """Return the message for something that stays as the old version has made it."""
    return f"{label} keeps {old}. The target version has {new}."
