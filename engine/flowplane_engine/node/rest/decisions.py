"""Evaluates decisions, and reads their XML."""

from __future__ import annotations

from typing import Any

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.calls.decisions import evaluate_decision
from flowplane_engine.node.gateway.calls.definitions import get_decision_file_xml, get_decision_xml
from flowplane_engine.node.gateway.grpc_messages import DecisionEvaluation
from flowplane_engine.node.gateway.protocol import gateway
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


def _describe_result(result: gateway.EvaluateDecisionResponse) -> dict[str, Any]:
    key = str(result.decisionInstanceKey)
    return {
        **_describe_decision(result),
        "decisionRequirementsId": result.decisionRequirementsId,
        "decisionRequirementsKey": str(result.decisionRequirementsKey),
        "failedDecisionDefinitionId": result.failedDecisionId or None,
        "failureMessage": result.failureMessage or None,
        "decisionEvaluationKey": key,
        "decisionInstanceKey": key,
        "evaluatedDecisions": [
            _describe_step(step, f"{key}-{number}") for number, step in enumerate(result.evaluatedDecisions, 1)
        ],
    }


def _describe_decision(decision: gateway.EvaluateDecisionResponse | gateway.EvaluatedDecision) -> dict[str, Any]:
    return {
        "decisionDefinitionId": decision.decisionId,
        "decisionDefinitionKey": str(decision.decisionKey),
        "decisionDefinitionName": decision.decisionName,
        "decisionDefinitionVersion": decision.decisionVersion,
        "output": decision.decisionOutput,
        "tenantId": DEFAULT_TENANT,
    }


def _describe_step(step: gateway.EvaluatedDecision, key: str) -> dict[str, Any]:
    return {
        **_describe_decision(step),
        "decisionDefinitionType": step.decisionType,
        "decisionEvaluationInstanceKey": key,
        "evaluatedInputs": [
            {"inputId": given.inputId, "inputName": given.inputName, "inputValue": given.inputValue}
            for given in step.evaluatedInputs
        ],
        "matchedRules": list(map(_describe_rule, step.matchedRules)),
    }


def _describe_rule(rule: gateway.MatchedDecisionRule) -> dict[str, Any]:
    identity = {"ruleId": rule.ruleId, "ruleIndex": rule.ruleIndex}
    outputs = [
        {"outputId": output.outputId, "outputName": output.outputName, "outputValue": output.outputValue, **identity}
        for output in rule.evaluatedOutputs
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
