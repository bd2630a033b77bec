"""Follows an instruction that removes tokens. Each function raises `CommandRejected`, also after its first events."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.instructions.request import Instruction, refuse
from flowplane_engine.core.commands.instructions.targets import find_activity_instance, list_active
from flowplane_engine.core.commands.modification import count_terminated_item
from flowplane_engine.core.flow.juel_steps import end_interrupted
from flowplane_engine.core.records.events import Step
from flowplane_engine.languages.bpmn.camunda7.activity_types import find_activity
from flowplane_engine.languages.variable_json import join

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance


def cancel(tokens: Tokens, process_instance: ElementInstance, instruction: Instruction) -> None:
    """End what an instruction names, with the scopes that become empty. The process instance stays."""
    if instruction.instance_id:
        named = find_activity_instance(tokens.state, process_instance, instruction.instance_id)
        instances = named.children if named is process_instance else [named]
    else:
        element = find_activity(process_instance.element.process, instruction.target_id)
        instances = list_active(process_instance, element)
    for instance in instances:
        _end(tokens, instance)


def interrupt(tokens: Tokens, instances: Sequence[ElementInstance]) -> None:
    """Terminate instances, after their end listeners and output parameters."""
    if problem := end_interrupted(tokens, instances):
        raise refuse(f"{problem} To cancel it anyway, set skipCustomListeners and skipIoMappings.")
    for instance in instances:
        tokens.terminate(instance)


def has_token(scope: ElementInstance, *, besides: ElementInstance | None = None) -> bool:
    """Return whether anything in a scope will continue."""
    child = scope.last_child
    while child is not None and (child is besides or child.is_cancelled):
        child = child.previous_sibling
    return child is not None


def _end(tokens: Tokens, instance: ElementInstance) -> None:
    scope = instance.parent
    assert scope is not None
    if instance.is_cancelled:
        return
    is_last = not has_token(scope, besides=instance)
    if is_last and not scope.is_process_instance:
        _end(tokens, scope)
        return
    count_terminated_item(tokens, instance)
    interrupt(tokens, [instance])
    if scope.loop is not None and scope.element.camunda7 is not None:
        tokens.write(scope.key, join({"nrOfActiveInstances": scope.child_count}))
    if not scope.is_process_instance:
        tokens.steps.append((scope, Step.CONTINUE))
