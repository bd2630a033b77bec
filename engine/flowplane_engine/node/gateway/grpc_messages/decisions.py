"""The evaluation of a decision, and its result. Inputs and outputs are JSON."""

from __future__ import annotations

from msgspec import field

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.grpc_messages.encoding import GrpcMessage, MessagePart, NestedMessage, encoded_as
from flowplane_engine.node.gateway.protocol import gateway


@encoded_as(gateway.EvaluateDecisionRequest)
class DecisionEvaluation(GrpcMessage):
    """Evaluates a version by its key, or else the latest version of a decision."""

    decision_id: str = ""
    decision_key: int = 0
    variables: str = ""
    tenant_id: str = ""


class EvaluatedInput(MessagePart):
    """The value of a table's input column."""

    input_id: str = ""
    input_name: str = ""
    input_value: str = ""


class EvaluatedOutput(MessagePart):
    """The value of an output column in a rule that has matched."""

    output_id: str = ""
    output_name: str = ""
    output_value: str = ""


class MatchedRule(MessagePart):
    """A rule of a table, whose index counts from 1."""

    rule_id: str = ""
    rule_index: int = 0
    evaluated_outputs: list[EvaluatedOutput] = []


class DecisionStep(MessagePart):
    """One of the decisions that an evaluation has needed."""

    decision_key: int = 0
    decision_id: str = ""
    decision_name: str = ""
    decision_version: int = 0
    decision_output: str = ""
    decision_type: str = ""
    evaluated_inputs: list[EvaluatedInput] = []
    matched_rules: list[MatchedRule] = []
    tenant_id: str = DEFAULT_TENANT


@encoded_as(gateway.EvaluateDecisionResponse)
class DecisionResult(NestedMessage):
    """An evaluation's output with the steps that explain it, or its failure."""

    decision_key: int = 0
    decision_id: str = ""
    decision_name: str = ""
    decision_version: int = 0
    decision_output: str = ""
    file_id: str = field(default="", name="decisionRequirementsId")
    file_key: int = field(default=0, name="decisionRequirementsKey")
    evaluation_key: int = field(default=0, name="decisionInstanceKey")
    steps: list[DecisionStep] = field(default_factory=list, name="evaluatedDecisions")
    failure_message: str = ""
    failed_decision_id: str = ""
    tenant_id: str = DEFAULT_TENANT
