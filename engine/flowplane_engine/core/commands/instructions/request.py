"""The instructions as nodes exchange them."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.languages.bpmn.camunda7.activity_types import LOOP_SUFFIX
from flowplane_engine.languages.variable_json import NO_VARIABLES


class InstructionType(StrEnum):
    """What an instruction does. Clients send these values."""

    START_BEFORE = "startBeforeActivity"
    START_AFTER = "startAfterActivity"
    START_TRANSITION = "startTransition"
    CANCEL = "cancel"


class Instruction(msgspec.Struct, frozen=True, omit_defaults=True):
    """One change of tokens.

    Attributes:
        target_id: an activity, or for `START_TRANSITION` a sequence flow.
        instance_id: the activity instance to start within, or the one to cancel.
    """

    type: InstructionType
    target_id: str = ""
    instance_id: str = ""
    variables: bytes = NO_VARIABLES
    local_variables: bytes = NO_VARIABLES


class Instructions(msgspec.Struct, frozen=True, omit_defaults=True):
    """The instructions of one request, which take effect in their order, and all or none."""

    items: list[Instruction]
    skips_listeners: bool = False
    skips_parameters: bool = False

    def list_plain_starts(self) -> tuple[str, ...]:
        """Return the activities if the request only starts before them, which release 1.8.0 can do too."""
        plain = Instructions([Instruction(InstructionType.START_BEFORE, it.target_id) for it in self.items])
        if self != plain or any(it.target_id.endswith(LOOP_SUFFIX) for it in self.items):
            return ()
        return tuple(it.target_id for it in self.items)


def refuse(reason: str) -> CommandRejected:
    """Return the rejection of an instruction."""
    return CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
