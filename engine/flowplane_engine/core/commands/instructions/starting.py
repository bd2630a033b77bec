"""Follows an instruction that adds a token. Unlike `Modifier`, it begins the scopes on the way in full."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.instructions.request import Instruction, refuse
from flowplane_engine.core.commands.instructions.targets import (
    choose_incoming,
    find_activity_instance,
    find_ancestor,
    find_target,
)
from flowplane_engine.core.commands.modification import check_not_listening
from flowplane_engine.core.flow.command_limits import check_room
from flowplane_engine.core.flow.joins import take_flow
from flowplane_engine.core.flow.juel_steps import JuelStep
from flowplane_engine.core.records.causes import FROM_CLIENT
from flowplane_engine.core.records.events import LoopItemCompleted, LoopStarted, Step
from flowplane_engine.core.variables.propagation import check_collections
from flowplane_engine.core.variables.scopes import MAX_TOKENS_IN_A_SCOPE, list_scopes
from flowplane_engine.core.waits.catching import is_event_subprocess
from flowplane_engine.languages.bpmn.camunda7.activity_types import name_element
from flowplane_engine.languages.bpmn.camunda7_settings import Settings
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.variable_json import NO_VARIABLES, join

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.languages.bpmn.graph import Element, SequenceFlow

# As `camunda7.encode_items` writes it. An added item has no value from the collection.
_ADDED_ITEM: Final = b'[null,""]'
_ON_PARALLEL_PATH: Final = (
    "The token would be on a parallel path, which has no local variables in this engine. "
    "Cancel the other tokens of its scope first, or set the variables without `local`."
)


class Starter:
    """Its methods raise `CommandRejected`, `EvaluationError` or `CannotContinue`, also after their first events."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._catcher = catcher

    def start(
        self, process_instance: ElementInstance, instruction: Instruction, later: Sequence[Instruction] | None
    ) -> Element:
        """Put a token at an instruction's target, queue its first step, and return the target.

        `later` has the remaining instructions of a new instance, and is None for a modification.
        """
        target, flow = find_target(process_instance.element.process, instruction)
        if target.scope is not None and is_event_subprocess(target.scope) and target is target.scope.start:
            target = target.scope
        scope = self._reach_scope(process_instance, target, instruction.instance_id)
        self._write(scope, instruction.variables, is_local=False)
        if scope.element.loop is not None:
            item = self._add_item(scope, target)
            self._write(item, instruction.local_variables, is_local=True)
            self._tokens.steps.append((item, Step.BEGIN))
            return target
        if scope.child_count and instruction.local_variables != NO_VARIABLES:
            raise refuse(_ON_PARALLEL_PATH)
        self._write(scope, instruction.local_variables, is_local=True)
        if flow is not None:
            self._take(scope, flow, flow.source.camunda7)
        elif target.behavior is Behavior.JOIN and target.camunda7 is not None:
            self._take(scope, choose_incoming(scope, target, later), Settings())
        else:
            self._enter(scope, target)
        return target

    def begin_scope(self, scope: ElementInstance) -> None:
        """Do a scope's first step, but leave out its start event or its items."""
        element = scope.element
        if element.camunda7 is None:
            self._tokens.steps.append((scope, Step.BEGIN))
            return
        step = JuelStep(self._tokens, scope)
        step.start(element.camunda7)
        waits = self._catcher.plan_waits(element.catches, step.context, scope)
        write = step.plan_writes(check_room)
        write()
        self._catcher.open_waits(scope, waits)
        if element.loop is not None:
            self._tokens.emit(LoopStarted(scope.key, b"[]"))
            self._tokens.write(scope.key, join({"nrOfCompletedInstances": 0}))

    def _reach_scope(self, process_instance: ElementInstance, target: Element, ancestor_id: str) -> ElementInstance:
        """Return the instance of the target's scope. Below the ancestor, all scopes are new."""
        if ancestor_id:
            scope = find_activity_instance(self._tokens.state, process_instance, ancestor_id)
        else:
            scope = find_ancestor(process_instance, target)
        path = list_scopes(target)[::-1]
        if scope.element not in path or scope.is_compensating:
            raise refuse(f"{target.label} is not inside {scope.element.label}.")
        if scope.child_count >= MAX_TOKENS_IN_A_SCOPE:
            raise refuse(f"A scope has at most {MAX_TOKENS_IN_A_SCOPE:,} tokens.")
        check_not_listening(scope)
        for element in path[path.index(scope.element) + 1 :]:
            if scope.element.loop is not None:
                scope = self._add_item(scope, element)
            else:
                scope = self._tokens.place(scope, element)
            self.begin_scope(scope)
        return scope

    def _add_item(self, loop: ElementInstance, element: Element) -> ElementInstance:
        """Give a multi-instance activity one more item, which has yet to begin."""
        tokens = self._tokens
        progress = loop.loop
        assert loop.element.loop is not None
        advice = f"To start all of its items, name {name_element(loop.element)!r}."
        if element.camunda7 is None or progress is None or progress.has_ended:
            raise refuse(f"No single item can be added to {element.label}. {advice}")
        index = len(progress.items)
        if loop.entered_children < index or (loop.element.loop.is_sequential and index):
            raise refuse(f"No item can be added to {element.label} while it starts its items in turn. {advice}")
        items = b"[%b]" % b",".join([*progress.items, _ADDED_ITEM])
        tokens.written_bytes += len(items)
        tokens.emit(LoopStarted(loop.key, items))
        # That event has reset the count of cancelled items.
        for _ in range(progress.terminated_count):
            tokens.emit(LoopItemCompleted(loop.key, index, b"null", is_terminated=True))
        item = tokens.place(loop, element, index)
        tokens.write(loop.key, join({"nrOfInstances": index + 1, "nrOfActiveInstances": loop.child_count}))
        tokens.write(item.key, join({"loopCounter": index}))
        return item

    def _write(self, scope: ElementInstance, variables: bytes, *, is_local: bool) -> None:
        if variables == NO_VARIABLES:
            return
        check_room(self._tokens, scope, variables)
        check_collections(self._tokens.state.open_scopes, scope, variables, is_local=is_local)
        if is_local:
            self._tokens.write(scope.key, variables, FROM_CLIENT)
        else:
            self._tokens.distribute(scope, variables, FROM_CLIENT)

    def _take(self, scope: ElementInstance, flow: SequenceFlow, settings: Settings | None) -> None:
        if flow.target in flow.source.catches:
            raise refuse(f"No token can leave the event-based gateway {flow.source.label}. Start before its event.")
        if settings is not None:
            step = JuelStep(self._tokens, scope)
            step.take(flow, settings)
            write = step.plan_writes(check_room)
            write()
        take_flow(self._tokens, scope, flow)

    def _enter(self, scope: ElementInstance, target: Element) -> None:
        """An event that belongs to another element occurs at once, and so may interrupt that."""
        owners = [child for child in scope.children if target in child.element.catches and target is not child.element]
        if is_event_subprocess(target):
            owners = [scope]
        if len(owners) > 1 and target.is_interrupting:
            raise refuse(f"{target.label} could interrupt any of {len(owners):,} activity instances. Start after it.")
        if owners:
            self._catcher.trigger(owners[0], target, NO_VARIABLES)
        elif target.behavior is Behavior.CATCH and target.camunda7 is not None and target.camunda7.starts_late:
            self._tokens.complete(self._tokens.place(scope, target), NO_VARIABLES)
        else:
            self._tokens.enter(scope, target)
