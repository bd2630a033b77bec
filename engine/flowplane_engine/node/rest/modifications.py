"""Modifies and migrates running process instances."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

import msgspec

from flowplane_engine.core.commands.modification import Activation, Modification, Move
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.instances import apply_modification, migrate_instance
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceMigration
from flowplane_engine.node.gateway.own_protocol import InstanceModification
from flowplane_engine.node.rest.bodies import Body, Int64, Part, to_stored_variables
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.support.replies import Reply

route = make_router(FIRST_REST, scopes=(Scope.WRITE_INSTANCES,), spread=Spread.OWN_CELL)


class _VariableInstruction(Part):
    variables: msgspec.Raw
    scope_id: str | None = None


class _ActivateInstruction(Part):
    element_id: str
    variable_instructions: list[_VariableInstruction] | None = None
    ancestor_element_instance_key: Int64 | None = None


class _TerminateInstruction(Part):
    element_id: str | None = None
    element_instance_key: Int64 | None = None


class _SourceInstruction(Part):
    source_type: Literal["byId", "byKey"] | None = None
    source_element_id: str | None = None
    source_element_instance_key: Int64 | None = None


class _AncestorInstruction(Part):
    """Without a key, the engine infers the ancestor. For a target beside its source, that is the source's parent."""

    ancestor_scope_type: Literal["direct", "inferred", "sourceParent"] | None = None
    ancestor_element_instance_key: Int64 | None = None


class _MoveInstruction(Part):
    source_element_instruction: _SourceInstruction
    target_element_id: str
    ancestor_scope_instruction: _AncestorInstruction | None = None
    variable_instructions: list[_VariableInstruction] | None = None


class _ModificationBody(Body):
    activate_instructions: list[_ActivateInstruction] = []
    terminate_instructions: list[_TerminateInstruction] = []
    move_instructions: list[_MoveInstruction] = []


class _MappingInstruction(Part):
    source_element_id: str
    target_element_id: str


class _MigrationBody(Body):
    target_process_definition_key: Int64
    mapping_instructions: list[_MappingInstruction] = []


@route("POST", "/process-instances/{key}/modification")
def _modify(request: RestRequest) -> Reply[None]:
    body = request.read(_ModificationBody)
    modification = Modification(
        [
            _read_activation(
                instruction.element_id, instruction.variable_instructions, instruction.ancestor_element_instance_key
            )
            for instruction in body.activate_instructions
        ],
        [
            _choose_name(instruction.element_id, instruction.element_instance_key)
            for instruction in body.terminate_instructions
        ],
        list(map(_read_move, body.move_instructions)),
    )
    return request.call_for_no_content(apply_modification, InstanceModification(request.key, modification))


def _read_move(move: _MoveInstruction) -> Move:
    source = move.source_element_instruction
    ancestor = move.ancestor_scope_instruction or _AncestorInstruction()
    return Move(
        _choose_name(source.source_element_id, source.source_element_instance_key),
        _read_activation(move.target_element_id, move.variable_instructions, ancestor.ancestor_element_instance_key),
    )


def _read_activation(element_id: str, variables: list[_VariableInstruction] | None, key: int | None) -> Activation:
    scoped_variables = [
        (instruction.scope_id or "", to_stored_variables(instruction.variables)) for instruction in variables or ()
    ]
    # Clients send -1 for no key.
    return Activation(element_id, scoped_variables, max(key or 0, 0))


def _choose_name(element_id: str | None, key: int | None) -> int | str:
    names: list[int | str] = [name for name in (element_id, max(key or 0, 0)) if name]
    if len(names) != 1:
        raise invalid_argument("Name what is to end either by its element's id or by its element instance's key.")
    return names[0]


@route("POST", "/process-instances/{key}/migration")
def _migrate(request: RestRequest) -> Reply[None]:
    body = request.read(_MigrationBody)
    mappings = [(mapping.source_element_id, mapping.target_element_id) for mapping in body.mapping_instructions]
    migration = InstanceMigration(request.key, body.target_process_definition_key, mappings)
    return request.call_for_no_content(migrate_instance, migration)
