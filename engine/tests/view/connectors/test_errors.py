"""Each failed call has an error that a model can handle."""

import socket

import pytest
from tests.view.connectors.parts import rest_task
from tests.view.connectors.scenario import ConnectorScenario

RULE = "=if is defined(error) then bpmnError(error.code, error.message, error.variables.response.body) else null"


@pytest.fixture
def scenario(tmp_path):
    return ConnectorScenario(tmp_path)


def throw(scenario, url, inputs=None, **variables):
    report = scenario.run(rest_task(url, inputs, errorExpression=RULE), **variables)
    assert report.action == "error", report.body
    return report.body


def oauth(url):
    return {"type": "oauth-client-credentials-flow", "oauthTokenEndpoint": url, "clientId": "a", "clientSecret": "b"}


def test_the_code_is_408_whenever_no_response_arrives(scenario, server):
    assert throw(scenario, f"{server.url}/slow", {"readTimeoutInSeconds": "=0.01"})["errorCode"] == "408"
    server.planned["/"] = [(200, {"content-length": "100"}, b"cut off")]
    assert throw(scenario, server.url)["errorCode"] == "408"
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed.getsockname()[1]}"
        assert throw(scenario, url)["errorCode"] == "408"
        assert throw(scenario, server.url, authentication=oauth(url))["errorCode"] == "408"


def test_a_refusal_by_the_token_endpoint_has_its_status_and_masked_body(scenario, server):
    scenario.store_secret("KEY", "open-sesame")
    server.planned["/"] = [(401, {}, {"why": "open-sesame has expired"})]
    error = throw(scenario, server.url, authentication=oauth(server.url))
    assert (error["errorCode"], error["variables"]) == ("401", {"why": "*** has expired"})


@pytest.mark.parametrize("headers", [{"content-encoding": "gzip"}, {"location": "/"}, {"location": "ftp:"}])
def test_a_response_that_cannot_be_used_has_a_code(scenario, server, headers):
    server.planned["/"] = [(302, headers, b"text")] * 6
    assert throw(scenario, server.url)["errorCode"] == "502"


def test_a_missing_document_has_a_code(scenario, server):
    assert throw(scenario, server.url, method="POST", body={"camunda.document.type": "camunda"})["errorCode"] == "500"


@pytest.mark.parametrize("rule", ['=number("x")', "=17", "=bpmnError(null)"])
@pytest.mark.parametrize(("path", "cause"), [("/", "responded with 503"), ("/{{secrets.NO}}", "no secret NO")])
def test_a_failed_error_expression_also_names_the_original_failure(scenario, server, rule, path, cause):
    server.planned["/"] = [(503, {}, b"")]
    failure = scenario.run(rest_task(server.url + path, None, 3, errorExpression=rule)).body
    assert cause in failure["errorMessage"]
    assert "errorExpression" in failure["errorMessage"]
    assert (failure["retries"], list(failure["variables"])) == (0, ["error"])
