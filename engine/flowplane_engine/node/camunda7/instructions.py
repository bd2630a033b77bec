"""Reads the instructions of a start or a modification, and modifies instances."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.commands.instructions.request import Instruction, Instructions, InstructionType
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router, read_object
from flowplane_engine.node.gateway.camunda7.commands import Modify, Start
from flowplane_engine.protocol.camunda7.variables import TypedValue
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from flowplane_engine.support.replies import Reply

_MAX_INSTRUCTIONS: Final = 100

route = make_router(Scope.WRITE_INSTANCES)


class SkippingBody(Body):
    """The options of a request that moves tokens."""

    skip_custom_listeners: bool = False
    skip_io_mappings: bool = False


class _Variable(TypedValue):
    local: bool | None = None


class _InstructionBody(Body):
    type: InstructionType
    activity_id: str = ""
    transition_id: str = ""
    activity_instance_id: str = ""
    ancestor_activity_instance_id: str = ""
    variables: dict[str, _Variable] = {}
    # Camunda 7 follows this only when it modifies several instances.
    cancel_current_active_activity_instances: bool = False


class _ModificationBody(SkippingBody):
    instructions: list[msgspec.Raw] = []
    # It is only for Camunda 7's log of user operations, which this engine does not serve.
    annotation: str = ""


def start_by_instructions(
    request: Camunda7Request, start: Start, contents: list[msgspec.Raw], options: SkippingBody, variables: Variables
) -> Awaitable[bytes]:
    """Run a start with its request's instructions. Raises `Refused`."""
    if not contents:
        raise Refused("skipCustomListeners and skipIoMappings need startInstructions.")
    instructions, groups = _read_instructions(contents, options)
    if any(it.type is InstructionType.CANCEL for it in instructions.items):
        raise Refused("A start instruction cannot cancel anything.")

    def run(stored: bytes, *stored_groups: bytes) -> Reply[bytes]:
        start.instructions = _add_variables(instructions, stored_groups)
        start.start_at = start.instructions.list_plain_starts()
        if not start.start_at:
            _check_count(contents)
            request.cluster.check_release()
        return request.cluster.run(0, start, stored)

    return request.run_with_stored(run, variables, *groups)


def _check_count(contents: list[msgspec.Raw]) -> None:
    if len(contents) > _MAX_INSTRUCTIONS:
        raise Refused(f"A request has at most {_MAX_INSTRUCTIONS} instructions.")


def _read_instructions(contents: list[msgspec.Raw], options: SkippingBody) -> tuple[Instructions, list[Variables]]:
    """Return the instructions without variables, and for each of them its shared and then its local variables."""
    items = []
    groups: list[Variables] = []
    for content in contents:
        body = read_object(bytes(content), _InstructionBody)
        items.append(_read_instruction(body))
        groups.append({name: variable for name, variable in body.variables.items() if not variable.local})
        groups.append({name: variable for name, variable in body.variables.items() if variable.local})
    return Instructions(items, options.skip_custom_listeners, options.skip_io_mappings), groups


def _add_variables(instructions: Instructions, groups: tuple[bytes, ...]) -> Instructions:
    items = []
    for item, shared, local in zip(instructions.items, groups[::2], groups[1::2], strict=True):
        items.append(msgspec.structs.replace(item, variables=shared, local_variables=local))
    return msgspec.structs.replace(instructions, items=items)


def _read_instruction(body: _InstructionBody) -> Instruction:
    if body.type is InstructionType.CANCEL:
        if bool(body.activity_id) == bool(body.activity_instance_id) or body.variables:
            raise Refused("An instruction to cancel needs either activityId or activityInstanceId, and no variables.")
        return Instruction(body.type, body.activity_id, body.activity_instance_id)
    member = "activityId"
    target_id = body.activity_id
    if body.type is InstructionType.START_TRANSITION:
        member = "transitionId"
        target_id = body.transition_id
    if not target_id:
        raise Refused(f"The instruction {body.type} needs its {member}.")
    return Instruction(body.type, target_id, body.ancestor_activity_instance_id)


@route("POST", "/process-instance/{id}/modification", since=FIRST_APPLICATIONS)
def _modify(request: Camunda7Request) -> Awaitable[bytes]:
    body = request.read(_ModificationBody)
    _check_count(body.instructions)
    request.cluster.check_release()
    instructions, groups = _read_instructions(body.instructions, body)

    def run(*stored_groups: bytes) -> Reply[bytes]:
        return request.cluster.run(request.key, Modify(_add_variables(instructions, stored_groups)))

    return request.run_with_stored(run, *groups)
