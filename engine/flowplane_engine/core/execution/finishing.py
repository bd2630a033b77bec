"""The last step of an element instance: maps its output, leaves it, and passes its token on."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.execution import camunda7
from flowplane_engine.core.execution.loops import Loops
from flowplane_engine.core.flow.command_limits import (
    require_room,
)
from flowplane_engine.core.flow.joins import take_flow
from flowplane_engine.core.flow.juel_steps import JuelStep, continue_after, end_interrupted
from flowplane_engine.core.flow.mappings import apply_mappings
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import (
    Exit,
    IncidentReason,
    LoopEnded,
    Step,
)
from flowplane_engine.core.tasks.listeners import begin_end_listeners
from flowplane_engine.core.variables.output_collections import list_results
from flowplane_engine.core.variables.scopes import MAX_TOKENS_IN_A_SCOPE, is_in_compensation_event
from flowplane_engine.core.variables.types import with_types
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
from flowplane_engine.languages.feel import Context, decode_json, encode_json
from flowplane_engine.languages.feel.lazy_variables import add_variables
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

    from flowplane_engine.core.execution.ad_hoc import AdHocSubprocesses
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.conditions import Conditions
    from flowplane_engine.languages.bpmn.graph import Element, SequenceFlow


class Finisher:
    """Finishes element instances."""

    def __init__(self, tokens: Tokens, loops: Loops, ad_hoc: AdHocSubprocesses, conditions: Conditions) -> None:
        self._conditions = conditions
        self._tokens = tokens
        self._loops = loops
        self._ad_hoc = ad_hoc

    def finish(self, instance: ElementInstance) -> None:
        """Do an instance's last step. Raises `EvaluationError`, `CannotContinue` or `StepHeld`."""
        if instance.child_count:
            # An event subprocess has begun since this step was queued. The step comes again when that ends.
            return
        tokens = self._tokens
        element = instance.element
        parent = instance.parent
        is_mapped = instance.rare_fields and instance.listening and instance.listening.event is ListenerEvent.END
        if element.listeners and ListenerEvent.END in element.listeners and not (is_mapped or instance.is_compensating):
            begin_end_listeners(tokens, instance, encode_json(self._evaluate_outputs(instance, element)))
            return
        flows: Sequence[SequenceFlow] = ()
        ends_loop = False
        if (element.camunda7 or (parent and parent.element.camunda7)) and not instance.is_compensating:
            if tokens.instructed is not None and tokens.instructed.keeps(instance):
                return
            flows, ends_loop = self._end_camunda7(instance)
            if instance.key not in tokens.state.instances:
                # A conditional boundary event has interrupted it.
                return
        elif parent is not None and not instance.is_compensating:
            if is_mapped:
                results = {}
            else:
                results = self._evaluate_outputs(instance, element)
            if parent.element.body is element and parent.element.loop is not None:
                ends_loop = self._loops.collect(parent, instance, results)
            if element.is_unconditional:
                flows = element.outgoing
            else:
                flows = self._choose_flows(element, self._tokens.context_of(instance), results)
            if len(flows) > 1:
                _require_room_for_tokens(parent, element, len(flows))
            if results:
                variables = encode_json(results)
                require_room(self._tokens, parent, variables)
            if parent.element.ad_hoc is not None and parent.element.body is not None and not parent.is_compensating:
                self._ad_hoc.collect(parent, instance, results)
            if results:
                tokens.distribute(parent, variables, instance.key)
        is_kept = (
            (element.compensation_handler is not None or bool(instance.kept))
            and element.scope is not None
            and not instance.is_compensating
            and not is_in_compensation_event(instance)
        )
        tokens.leave(instance, Exit.KEPT if is_kept else Exit.COMPLETED)
        if parent is None or tokens.ending:
            return
        for flow in flows:
            take_flow(tokens, parent, flow)
        if element.scope is None:
            self._return_from_call(parent, instance)
        elif ends_loop:
            tokens.emit(LoopEnded(parent.key))
            problem = end_interrupted(tokens, parent.children)
            for sibling in parent.children:
                tokens.terminate(sibling)
            continue_after(tokens, problem, parent, Step.FINISH)
        elif parent.element.ad_hoc is not None and not parent.is_compensating:
            self._ad_hoc.continue_after(parent, element)
        elif not parent.child_count or instance.is_compensating:
            tokens.steps.append((parent, Step.CONTINUE))

    def _end_camunda7(self, instance: ElementInstance) -> tuple[Sequence[SequenceFlow], bool]:
        """Evaluate the end of a Camunda 7 element, or of a process that one has called, and write its variables.

        Return the flows to take, and whether the loop around it ends.
        """
        element = instance.element
        settings = element.camunda7
        parent = instance.parent or instance
        step = JuelStep(self._tokens, instance)
        flows: Sequence[SequenceFlow] = element.outgoing
        ends_loop = False
        events: list[Element] = []
        if settings is not None:
            if settings.starts_late and not instance.arrived_flows:
                step.start(settings)
                if element.has_conditions and element.behavior is Behavior.PASS:
                    events = self._conditions.list_fulfilled(step)
            if events and events[-1].is_interrupting:
                flows = ()
            # Camunda 7 chooses the flows before the element's end listeners and output parameters.
            elif not element.is_unconditional:
                flows = self._choose_flows(element, step.context, {})
            _require_room_for_tokens(parent, element, len(flows))
            step.end(instance, settings)
            if element.compensation_handler is not None and instance.loop is not None:
                camunda7.discount_failed_items(step, instance)
            if parent.element.body is element:
                ends_loop = camunda7.complete_item(step, parent)
            step.host.instance = parent
            for flow in flows:
                step.take(flow, settings)
        if instance.is_process_instance:
            step.return_variables(instance)
        write = step.plan_writes()
        write()
        self._conditions.trigger(instance, events)
        return flows, ends_loop

    def _evaluate_outputs(self, instance: ElementInstance, element: Element) -> dict[str, Any]:
        results: dict[str, Any] = {}
        if element.outputs:
            results = apply_mappings(
                element.outputs, self._tokens.context_of(instance), partial(self._read_target, instance)
            )
        if element.loop is not None and element.loop.results_name and instance.loop is not None:
            results[element.loop.results_name] = [msgspec.Raw(result) for result in instance.loop.results]
        elif element.ad_hoc is not None and element.body is not None and element.ad_hoc.results_name:
            results.setdefault(element.ad_hoc.results_name, list_results(instance))
        return results

    def _read_target(self, instance: ElementInstance, name: str) -> Any:
        """Return a variable's present value in the scope that receives an instance's output."""
        parent = instance.parent
        assert parent is not None
        if parent.element.body is instance.element and (loop := parent.element.loop) is not None:
            # The input element and the output element are local to the item. A task's result may have overwritten the
            # input element, so the original comes from the loop.
            if name == loop.item_name and parent.loop is not None and instance.element.behavior is not Behavior.SCOPE:
                return decode_json(parent.loop.items[instance.position])
            if name in (loop.item_name, loop.own_result_name):
                return self._tokens.context_of(instance).variables.get(name)
        return self._tokens.context_of(parent).variables.get(name)

    def _return_from_call(self, caller: ElementInstance, called: ElementInstance) -> None:
        call = caller.element.call
        if call is not None and (call.returns_all_variables or caller.element.outputs):
            self._tokens.complete(caller, with_types(called.variables, called.types))
        else:
            self._tokens.complete(caller, NO_VARIABLES)

    def _choose_flows(self, element: Element, context: Context, results: dict[str, Any]) -> Sequence[SequenceFlow]:
        """Return the flows whose condition holds, else the default flow."""
        if results:
            context.variables = add_variables(context.variables, decode_json(encode_json(results)))
        chosen = []
        for flow in element.outgoing:
            if flow is element.default_flow:
                continue
            if flow.condition is None or flow.condition.evaluate(context, "boolean"):
                chosen.append(flow)
                if element.is_exclusive:
                    break
        if chosen:
            return chosen
        if element.default_flow is None:
            reason = f"No condition of the flows out of {element.label} is true, and none is the default."
            raise CannotContinue(IncidentReason.NO_MATCHING_FLOW, reason)
        return [element.default_flow]


def _require_room_for_tokens(parent: ElementInstance, element: Element, count: int) -> None:
    if count > 1 and parent.child_count - 1 + count > MAX_TOKENS_IN_A_SCOPE:
        reason = f"{element.label} would create more than {MAX_TOKENS_IN_A_SCOPE:,} parallel tokens."
        raise CannotContinue(IncidentReason.LIMIT, f"{reason} Check for a loop that keeps splitting.")
