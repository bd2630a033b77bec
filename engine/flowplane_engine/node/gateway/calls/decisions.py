"""The call that evaluates a decision."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.dmn.model import Table
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, check_tenant, read_variables
from flowplane_engine.node.gateway.declaration import Timing, command
from flowplane_engine.node.gateway.grpc_messages import DecisionEvaluation
from flowplane_engine.node.gateway.protocol import gateway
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
    gateway.EvaluateDecisionResponse,
    home=AnyPartition(),
    scope=Scope.WRITE_INSTANCES,
    kind=_classify,
    timing=Timing.DURATION,
    yields_to_view=True,
)
def evaluate_decision(partition: Partition, request: DecisionEvaluation) -> gateway.EvaluateDecisionResponse:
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
    response = gateway.EvaluateDecisionResponse(
        decisionKey=decision.key,
        decisionId=decision.id,
        decisionName=decision.name,
        decisionVersion=decision.version,
        decisionRequirementsId=decision.file.id,
        decisionRequirementsKey=decision.file.key,
        decisionOutput=_as_json(evaluation.result),
        evaluatedDecisions=map(_describe, evaluation.decisions),
        failureMessage=evaluation.failure,
        tenantId=DEFAULT_TENANT,
        decisionInstanceKey=key,
    )
    if evaluation.failure:
        response.failedDecisionId = evaluation.decisions[-1].decision.id
    if response.ByteSize() > MAX_RESPONSE_BYTES:
        # Clients refuse a larger response, and the explanation repeats the values.
        response.ClearField("evaluatedDecisions")
    return response


def _describe(evaluated: EvaluatedDecision) -> gateway.EvaluatedDecision:
    decision = evaluated.decision
    table = evaluated.decision.logic
    described = gateway.EvaluatedDecision(
        decisionKey=decision.key,
        decisionId=decision.id,
        decisionName=decision.name,
        decisionVersion=decision.version,
        decisionType="LITERAL_EXPRESSION",
        decisionOutput=_as_json(evaluated.result),
        tenantId=DEFAULT_TENANT,
    )
    if isinstance(table, Table):
        described.decisionType = "DECISION_TABLE"
        for column, value in zip(table.inputs, evaluated.inputs, strict=False):
            described.evaluatedInputs.add(inputId=column.id, inputName=column.label, inputValue=_as_json(value))
        for rule, values in evaluated.matches:
            outputs = described.matchedRules.add(ruleId=rule.id, ruleIndex=rule.number).evaluatedOutputs
            for output, value in zip(table.outputs, values, strict=False):
                outputs.add(outputId=output.id, outputName=output.label, outputValue=_as_json(value))
    return described


def _as_json(value: Any) -> str:
    return encode_json(value).decode()
