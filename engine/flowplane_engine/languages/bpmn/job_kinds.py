"""What a job is for. The names are those of the REST API, and the numbers are stored."""

from __future__ import annotations

from enum import IntEnum


class JobKind(IntEnum):
    """Whose work a job is."""

    BPMN_ELEMENT = 0
    EXECUTION_LISTENER = 1
    TASK_LISTENER = 2
    AD_HOC_SUB_PROCESS = 3


class ListenerEvent(IntEnum):
    """When a listener runs. Those from CREATING on are also the states of a user task meanwhile."""

    UNSPECIFIED = 0
    START = 1
    END = 2
    BEFORE_ALL = 3
    CANCEL = 4
    CREATING = 5
    ASSIGNING = 6
    UPDATING = 7
    COMPLETING = 8
    CANCELING = 9

    @property
    def is_of_task(self) -> bool:
        """Whether it is an event of task listeners."""
        return self >= ListenerEvent.CREATING
