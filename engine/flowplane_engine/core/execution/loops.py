"""Multi-instance activities: starts an instance for each item and collects the results."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.execution import camunda7
from flowplane_engine.core.flow.command_limits import MAX_VISIBLE_BYTES
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.events import IncidentReason, LoopItemCompleted, LoopStarted, Step
from flowplane_engine.core.tables.instances import ELEMENT_BYTES
from flowplane_engine.core.tables.loop_progress import ITEM_BYTES
from flowplane_engine.languages.feel import Context, decode_json, encode_json
from flowplane_engine.languages.feel.lazy_variables import add_variables

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element

# How many items of a parallel loop begin in one step.
ITEMS_AT_ONCE = 100


class Loops:
    """The steps of multi-instance activities."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens

    def plan(self, instance: ElementInstance, element: Element, context: Context) -> Callable[[], None]:
        """Evaluate the items and return an action that starts the first ones."""
        assert element.loop is not None
        if element.camunda7 is None:
            values = element.loop.items.evaluate(context, "list")
            items = encode_json(values)
        else:
            values = camunda7.read_items(self._tokens, element.loop, element.camunda7, context)
            items = camunda7.encode_items(values)
        self._tokens.budgets.require_growth(instance, len(items) + ITEM_BYTES * len(values))
        return partial(self._start, instance, items)

    def _start(self, instance: ElementInstance, items: bytes) -> None:
        self._tokens.written_bytes += len(items)
        self._tokens.emit(LoopStarted(instance.key, items))
        self._tokens.steps.append((instance, Step.CONTINUE))

    def advance(self, instance: ElementInstance) -> None:
        """Start the next items, or finish if none are left or active."""
        loop = instance.element.loop
        progress = instance.loop
        body = instance.element.body
        assert loop is not None
        assert progress is not None
        assert body is not None
        if progress.has_ended:
            if not instance.child_count:
                # The last of the cancelled items has waited for listeners.
                self._tokens.steps.append((instance, Step.FINISH))
            return
        first = instance.entered_children
        count = len(progress.items)
        if not loop.is_sequential:
            at_once = ITEMS_AT_ONCE
        elif instance.child_count:
            at_once = 0
        else:
            at_once = 1
        last = min(first + at_once, count)
        self._tokens.budgets.require_growth(instance, ELEMENT_BYTES * (last - first))
        self._tokens.chains.note_items(count)
        for index in range(first, last):
            child = self._tokens.enter(instance, body, index)
            if body.camunda7 is not None:
                variables = camunda7.describe_item(loop, index, progress.items[index])
                self._tokens.write(child.key, variables)
                if loop.is_sequential and (instance.element.has_conditions or instance.element.compensation_handler):
                    # In Camunda 7, they belong to the whole loop, so its events and its handler see the latest item.
                    self._tokens.write(instance.key, variables)
                continue
            local: dict[str, Any] = {"loopCounter": index + 1}
            if loop.own_result_name:
                local.setdefault(loop.own_result_name, None)
            if loop.item_name:
                local[loop.item_name] = msgspec.Raw(progress.items[index])
            self._tokens.write(child.key, encode_json(local))
        if not instance.child_count:
            self._tokens.steps.append((instance, Step.FINISH))
        elif last < count and not loop.is_sequential:
            self._tokens.steps.append((instance, Step.CONTINUE))

    def collect(self, loop_instance: ElementInstance, instance: ElementInstance, results: dict[str, Any]) -> bool:
        """Store one item's result and return whether the completion condition is met."""
        loop = loop_instance.element.loop
        progress = loop_instance.loop
        assert loop is not None
        assert progress is not None
        mapped = dict(results)
        # Output mappings to the item's own variables do not leave the item.
        for name in (loop.own_result_name, loop.item_name):
            results.pop(name, None)
        if not loop.results_name and loop.completion_condition is None:
            return False
        context = self._tokens.context_of(instance)
        variables = context.variables = add_variables(context.variables, mapped)
        if loop.results_name:
            result = encode_json(loop.result.evaluate(context))
        else:
            result = b""
        if result and progress.size_of_results + len(result) > MAX_VISIBLE_BYTES:
            raise CannotContinue(
                IncidentReason.LIMIT,
                f"The results of {loop_instance.element.label} take more than {MAX_VISIBLE_BYTES // MEGABYTE} MB.",
            )
        is_last = False
        if loop.completion_condition is not None:
            if loop.shows_results and loop.results_name != loop.own_result_name:
                so_far = list(self._tokens.context_of(loop_instance).variables[loop.results_name])
                so_far[instance.position] = decode_json(result)
                variables[loop.results_name] = so_far
            active = loop_instance.child_count - 1
            context.variables = variables | {
                "numberOfInstances": len(progress.items),
                "numberOfActiveInstances": active,
                "numberOfCompletedInstances": loop_instance.entered_children - active - progress.terminated_count,
                "numberOfTerminatedInstances": progress.terminated_count,
            }
            is_last = loop.completion_condition.evaluate(context, "boolean")
        if result:
            self._tokens.written_bytes += len(result)
            if result != progress.results[instance.position]:
                self._tokens.changes.note_update(loop_instance, loop.results_name)
            self._tokens.emit(LoopItemCompleted(loop_instance.key, instance.position, result, instance.key))
        return is_last
