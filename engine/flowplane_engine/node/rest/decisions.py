"""Evaluates decisions, and reads their XML."""

from __future__ import annotations

from typing import Any

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.calls.decisions import evaluate_decision
from flowplane_engine.node.gateway.calls.definitions import get_decision_file_xml, get_decision_xml
from flowplane_engine.node.gateway.grpc_messages.decisions import (
    DecisionEvaluation,
    DecisionResult,
    DecisionStep,
    MatchedRule,
)
from flowplane_engine.node.rest.bodies import BodyWithVariables, Int64
from flowplane_engine.node.rest.deployments import look_up
from flowplane_engine.node.rest.request import RestRequest, make_router
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, FIRST_SEARCHES, Spread
from flowplane_engine.support.replies import Reply

route = make_router(FIRST_REST, spread=Spread.OWN_CELL)


class _DecisionBody(BodyWithVariables):
    decision_definition_id: str = ""
    decision_definition_key: Int64 = 0


@route("POST", "/decision-definitions/evaluation", scopes=(Scope.WRITE_INSTANCES,))
def _evaluate(request: RestRequest) -> Reply[dict[str, Any]]:
    body = request.read(_DecisionBody)
    evaluation = DecisionEvaluation(body.decision_definition_id, body.decision_definition_key, body.text)
    return request.call(evaluate_decision, evaluation).convert(_describe_result)


def _describe_result(result: DecisionResult) -> dict[str, Any]:
    key = str(result.evaluation_key)
    return {
        **_describe_decision(result),
        "decisionRequirementsId": result.file_id,
        "decisionRequirementsKey": str(result.file_key),
        "failedDecisionDefinitionId": result.failed_decision_id or None,
        "failureMessage": result.failure_message or None,
        "decisionEvaluationKey": key,
        "decisionInstanceKey": key,
        "evaluatedDecisions": [_describe_step(step, f"{key}-{number}") for number, step in enumerate(result.steps, 1)],
    }


def _describe_decision(decision: DecisionResult | DecisionStep) -> dict[str, Any]:
    return {
        "decisionDefinitionId": decision.decision_id,
        "decisionDefinitionKey": str(decision.decision_key),
        "decisionDefinitionName": decision.decision_name,
        "decisionDefinitionVersion": decision.decision_version,
        "output": decision.decision_output,
        "tenantId": DEFAULT_TENANT,
    }


def _describe_step(step: DecisionStep, key: str) -> dict[str, Any]:
    return {
        **_describe_decision(step),
        "decisionDefinitionType": step.decision_type,
        "decisionEvaluationInstanceKey": key,
        "evaluatedInputs": [
            {"inputId": given.input_id, "inputName": given.input_name, "inputValue": given.input_value}
            for given in step.evaluated_inputs
        ],
        "matchedRules": list(map(_describe_rule, step.matched_rules)),
    }


def _describe_rule(rule: MatchedRule) -> dict[str, Any]:
    identity = {"ruleId": rule.rule_id, "ruleIndex": rule.rule_index}
    outputs = [
        {"outputId": output.output_id, "outputName": output.output_name, "outputValue": output.output_value, **identity}
        for output in rule.evaluated_outputs
    ]
    return {**identity, "evaluatedOutputs": outputs}


route.add(
    "GET",
    "/decision-definitions/{key}/xml",
    look_up(get_decision_xml, "text/xml"),
    scopes=(Scope.READ_INSTANCES,),
    since=FIRST_SEARCHES,
)
route.add(
    "GET",
    "/decision-requirements/{key}/xml",
    look_up(get_decision_file_xml, "text/xml"),
    scopes=(Scope.READ_INSTANCES,),
    since=FIRST_SEARCHES,
)
