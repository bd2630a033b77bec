"""Decisions and forms through the protocol."""

import json

from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.dmn.build import decision, decisions, literal, table
from tests.node.gateway.refusals import refused

PRICES = decisions(
    decision("discount", table(["total"], ["percent"], ["< 100", "0"], [">= 100", "10"])),
    decision("price", literal("total * (100 - discount) / 100"), requires=["discount"]),
)


def deploy(harness):
    files = {"prices.dmn": PRICES, "address.form": b'{"id": "address"}'}
    resources = [pb.Resource(name=name, content=content) for name, content in files.items()]
    return harness.gateway.DeployResource(pb.DeployResourceRequest(resources=resources)).deployments


def evaluate(harness, variables, **request):
    return harness.gateway.EvaluateDecision(pb.EvaluateDecisionRequest(variables=json.dumps(variables), **request))


def test_a_deployment_describes_its_decisions_their_file_and_its_forms(harness):
    discount, price, file, form = deploy(harness)

    assert [it.decision.dmnDecisionId for it in (discount, price)] == ["discount", "price"]
    assert price.decision.decisionRequirementsKey == file.decisionRequirements.decisionRequirementsKey
    assert (file.decisionRequirements.resourceName, file.decisionRequirements.version) == ("prices.dmn", 1)
    assert (form.form.formId, form.form.version) == ("address", 1)


def test_an_evaluation_explains_its_result(harness):
    key = deploy(harness)[1].decision.decisionKey

    response = evaluate(harness, {"total": 150.5}, decisionKey=key)

    response.decisionInstanceKey += 1
    assert response == evaluate(harness, {"total": 150.5}, decisionId="price", decisionKey=-1)
    assert (response.decisionOutput, response.failureMessage) == ("135.45", "")
    discount, price = response.evaluatedDecisions
    assert (discount.decisionType, price.decisionType) == ("DECISION_TABLE", "LITERAL_EXPRESSION")
    assert [(it.inputName, it.inputValue) for it in discount.evaluatedInputs] == [("total", "150.5")]
    (rule,) = discount.matchedRules
    assert (rule.ruleId, rule.ruleIndex, rule.evaluatedOutputs[0].outputValue) == ("rule-2", 2, "10")


def test_a_failure_is_in_the_response_and_an_unknown_decision_is_refused(harness):
    deploy(harness)

    response = evaluate(harness, {"total": "150"}, decisionId="price")

    assert (response.decisionOutput, response.failedDecisionId) == ("null", "discount")
    assert "cannot be compared with a string" in response.failureMessage
    with refused(StatusCode.NOT_FOUND, "No decision with the id 'rates'"):
        evaluate(harness, {}, decisionId="rates")


def test_a_response_that_would_be_too_large_has_only_the_result(harness):
    file = decisions(decision("echo", table(["text"], ["same"], ["-", "text"])))
    harness.gateway.DeployResource(pb.DeployResourceRequest(resources=[pb.Resource(name="echo.dmn", content=file)]))

    response = evaluate(harness, {"text": "x" * 1_200_000}, decisionId="echo")

    assert (len(response.decisionOutput), len(response.evaluatedDecisions)) == (1_200_002, 0)
