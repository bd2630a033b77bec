"""Business rule tasks: evaluates their decisions."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.core.execution import camunda7
from flowplane_engine.core.flow.bindings import choose_decision
from flowplane_engine.core.flow.command_limits import (
    require_room,
)
from flowplane_engine.core.flow.evaluations import record_evaluation
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import (
    IncidentReason,
    Step,
)
from flowplane_engine.core.variables.juel_host import encode_stored
from flowplane_engine.languages.dmn.camunda7_results import shape_result
from flowplane_engine.languages.dmn.evaluation import evaluate, select_zone
from flowplane_engine.languages.feel import Context, encode_json
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.dmn.model import Decision
    from flowplane_engine.languages.dmn.results import Evaluation


class Decisions:
    """The steps of business rule tasks."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state

    def plan_task(self, instance: ElementInstance, element: Element, context: Context) -> Callable[[], None]:
        """Return the action of a task's first step."""
        if element.has_conditions:
            # Its boundary events must be checked before there is a result, so the decision is a step of its own.
            return lambda: self._tokens.steps.append((instance, Step.CONTINUE))
        return self.plan(instance, element, context)

    def plan(self, instance: ElementInstance, element: Element, context: Context) -> Callable[[], None]:
        """Evaluate the decision, and return what completes the task."""
        call = element.decision
        assert call is not None
        decision_id: str = call.decision_id.evaluate(context, "string")
        decision = choose_decision(self._state, element, decision_id, context)
        if decision is None:
            reason = f"No decision with the id {decision_id!r} is deployed."
            raise CannotContinue(IncidentReason.DECISION_NOT_FOUND, reason)
        if element.camunda7 is not None:
            zone = select_zone(decision, context.zone)
            camunda7.read_decision_variables(context, zone, for_camunda7=decision.file.is_camunda7)
        evaluation = evaluate(decision, context)
        if evaluation.failure:
            record_evaluation(self._tokens, instance.key, decision, evaluation)
            raise CannotContinue(IncidentReason.EVALUATION, evaluation.failure)
        if element.camunda7 is None:
            result = encode_json({call.result_name: evaluation.result})
        elif call.result_name:
            shaped = shape_result(evaluation, element.camunda7.result_shape)
            result = encode_stored({call.result_name: shaped})
        else:
            result = NO_VARIABLES
        require_room(self._tokens, instance, result)
        return partial(self._complete, instance, decision, evaluation, result)

    def _complete(self, instance: ElementInstance, decision: Decision, evaluation: Evaluation, result: bytes) -> None:
        record_evaluation(self._tokens, instance.key, decision, evaluation)
        self._tokens.complete(instance, result)
