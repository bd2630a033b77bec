"""The call that evaluates a decision."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.languages.dmn.model import Table
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.node.gateway.arguments import check_tenant, read_variables
from flowplane_engine.node.gateway.declaration import Timing, command
from flowplane_engine.node.gateway.grpc_messages.decisions import (
    DecisionEvaluation,
    DecisionResult,
    DecisionStep,
    EvaluatedInput,
    EvaluatedOutput,
    MatchedRule,
)
from flowplane_engine.node.gateway.routing import (
    AnyPartition,
)
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES
from flowplane_engine.protocol.requests import Scope

if TYPE_CHECKING:
    from collections.abc import Hashable

    from flowplane_engine.languages.dmn.evaluation import EvaluatedDecision
    from flowplane_engine.node.partitions.partition import Partition


def _classify(_partition: Partition, request: DecisionEvaluation) -> Hashable:
    return hash((request.decision_id, request.decision_key))


@command(
    "EvaluateDecision",
    DecisionEvaluation,
    DecisionResult,
    home=AnyPartition(),
    scope=Scope.WRITE_INSTANCES,
    kind=_classify,
    timing=Timing.DURATION,
    yields_to_view=True,
)
def evaluate_decision(partition: Partition, request: DecisionEvaluation) -> DecisionResult:
    """Evaluate a decision. The protocol reports a failed evaluation in the response, not as an error."""
    check_tenant(request.tenant_id)
    variables = read_variables(request.variables)
    # Clients send -1 for no key.
    decision, evaluation, key = partition.begin(
        partition.engine.evaluate_decision,
        request.decision_id,
        max(request.decision_key, 0),
        variables,
        is_finishing=True,
    )
    result = DecisionResult(
        decision_key=decision.key,
        decision_id=decision.id,
        decision_name=decision.name,
        decision_version=decision.version,
        decision_output=_as_json(evaluation.result),
        file_id=decision.file.id,
        file_key=decision.file.key,
        evaluation_key=key,
        steps=[_describe(evaluated) for evaluated in evaluation.decisions],
    )
    if evaluation.failure:
        result.failure_message = evaluation.failure
        result.failed_decision_id = evaluation.decisions[-1].decision.id
    if _is_too_large(result):
        # Clients refuse a larger response, and the explanation repeats the values.
        result.steps = []
    return result


def _is_too_large(result: DecisionResult) -> bool:
    """The size in gRPC counts. It is below that in MessagePack, which has the members' names and is quicker to find."""
    if len(msgspec.msgpack.encode(result)) <= MAX_RESPONSE_BYTES:
        return False
    return len(result.SerializeToString()) > MAX_RESPONSE_BYTES


def _describe(evaluated: EvaluatedDecision) -> DecisionStep:
    decision = evaluated.decision
    table = evaluated.decision.logic
    step = DecisionStep(
        decision_key=decision.key,
        decision_id=decision.id,
        decision_name=decision.name,
        decision_version=decision.version,
        decision_output=_as_json(evaluated.result),
        decision_type="LITERAL_EXPRESSION",
    )
    if isinstance(table, Table):
        step.decision_type = "DECISION_TABLE"
        for column, value in zip(table.inputs, evaluated.inputs, strict=False):
            step.evaluated_inputs.append(EvaluatedInput(column.id, column.label, _as_json(value)))
        for rule, values in evaluated.matches:
            matched = MatchedRule(rule.id, rule.number)
            for output, value in zip(table.outputs, values, strict=False):
                matched.evaluated_outputs.append(EvaluatedOutput(output.id, output.label, _as_json(value)))
            step.matched_rules.append(matched)
    return step


def _as_json(value: Any) -> str:
    return encode_json(value).decode()
