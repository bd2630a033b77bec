"""Reads the instructions of a start or a modification, and modifies instances."""

from __future__ import annotations

from typing import Final

import msgspec

from flowplane_engine.core.commands.instructions.request import Instruction, Instructions, InstructionType
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, make_router, read_object
from flowplane_engine.node.gateway.camunda7.commands import Modify, Start
from flowplane_engine.protocol.camunda7.variables import TypedValue
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS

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


async def add_start_instructions(
    request: Camunda7Request, start: Start, contents: list[msgspec.Raw], options: SkippingBody
) -> None:
    """Give a command its request's instructions. Raises `Refused`."""
    if not contents:
        raise Refused("skipCustomListeners and skipIoMappings need startInstructions.")
    start.instructions = await _read_instructions(request, contents, options)
    if any(it.type is InstructionType.CANCEL for it in start.instructions.items):
        raise Refused("A start instruction cannot cancel anything.")
    start.start_at = start.instructions.list_plain_starts()
    if not start.start_at:
        _check_count(contents)
        request.cluster.check_release()


def _check_count(contents: list[msgspec.Raw]) -> None:
    if len(contents) > _MAX_INSTRUCTIONS:
        raise Refused(f"A request has at most {_MAX_INSTRUCTIONS} instructions.")


async def _read_instructions(
    request: Camunda7Request, contents: list[msgspec.Raw], options: SkippingBody
) -> Instructions:
    items = [await _read_instruction(request, read_object(bytes(content), _InstructionBody)) for content in contents]
    return Instructions(items, options.skip_custom_listeners, options.skip_io_mappings)


async def _read_instruction(request: Camunda7Request, body: _InstructionBody) -> Instruction:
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
    shared = await request.store({name: variable for name, variable in body.variables.items() if not variable.local})
    local = await request.store({name: variable for name, variable in body.variables.items() if variable.local})
    return Instruction(body.type, target_id, body.ancestor_activity_instance_id, shared, local)


@route("POST", "/process-instance/{id}/modification", since=FIRST_APPLICATIONS)
async def _modify(request: Camunda7Request) -> None:
    body = request.read(_ModificationBody)
    _check_count(body.instructions)
    request.cluster.check_release()
    await request.cluster.run(request.key, Modify(await _read_instructions(request, body.instructions, body)))
