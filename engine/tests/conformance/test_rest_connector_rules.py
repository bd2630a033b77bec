"""The rules of the REST connector.

They come from these pages of Camunda 8's documentation, below components/connectors: protocol/rest,
use-connectors/index and use-connectors/outbound.
"""

import asyncio
import json
from base64 import b64encode
from urllib.parse import parse_qs

import pytest
from flowplane_engine.view.connectors.rest_request import make_request
from flowplane_engine.view.outbound import http_client
from tests.view.connectors.parts import EchoServer, rest_task
from tests.view.connectors.scenario import ConnectorScenario

KEY = "{{secrets.KEY}}"
FILE = {"camunda.document.type": "camunda", "documentId": "d", "metadata": {"fileName": "a.txt"}}
MULTIPART = {"method": "POST", "headers": '={"Content-Type": "multipart/form-data"}'}
GENERAL_RULE = "=if is defined(error) then bpmnError(error.code, error.message) else null"


@pytest.fixture
def scenario(tmp_path):
    scenario = ConnectorScenario(tmp_path)
    scenario.store_secret("KEY", "open-sesame")
    return scenario


@pytest.fixture
def server():
    with EchoServer() as server:
        yield server


@pytest.fixture
def send(scenario, server):
    """Return the request that a task with these inputs makes."""

    def send(inputs=None, path="", **variables):
        scenario.finish(rest_task(server.url + path, inputs), **variables)
        return server.requests[-1]

    return send


@pytest.fixture
def answer(scenario, server):
    """Return what a task with these headers reports after a response with this status."""

    def answer(status=200, retries=3, **headers):
        server.planned["/"] = [(status, {"x-shop": "north"}, {"stock": 4})]
        return scenario.run(rest_task(server.url, None, retries, **headers), order="A-1")

    return answer


def authentication(kind, **settings):
    return {f"authentication.{name}": value for name, value in {"type": kind, **settings}.items()}


def oauth(server, **settings):
    server.planned["/token"] = [(200, {}, {"access_token": "granted"})]
    client = {"oauthTokenEndpoint": f"{server.url}/token", "clientId": "shop", "clientSecret": KEY}
    return authentication("oauth-client-credentials-flow", **client, **settings)


def read_timeouts(**inputs):
    request = asyncio.run(make_request({"url": "http://127.0.0.1", **inputs}, None))
    return request.connect_seconds, request.read_seconds


def test_a_variable_that_is_named_like_an_input_is_used_as_that_input(send):
    assert send(queryParameters={"a": 1})["path"] == "/?a=1"


def test_no_credentials_are_sent_without_authentication(send):
    assert "authorization" not in send(authentication("noAuth"))["headers"]


def test_an_api_key_can_go_into_the_query(send):
    assert send(authentication("apiKey", apiKeyLocation="query", name="k", value=KEY))["path"] == "/?k=open-sesame"


def test_an_api_key_can_go_into_a_header(send):
    assert (
        send(authentication("apiKey", apiKeyLocation="headers", name="k", value=KEY))["headers"]["k"] == "open-sesame"
    )


def test_basic_authentication_sends_the_user_and_the_password(send):
    request = send(authentication("basic", username="ann", password=KEY))
    assert request["headers"]["authorization"] == f"Basic {b64encode(b'ann:open-sesame').decode()}"


def test_a_bearer_token_is_sent(send):
    assert send(authentication("bearer", token=KEY))["headers"]["authorization"] == "Bearer open-sesame"


def test_oauth_fetches_a_token_for_the_scopes_and_the_audience(send, server):
    assert send(oauth(server, scopes="read", audience="stock"))["headers"]["authorization"] == "Bearer granted"
    form = parse_qs(server.requests[0]["body"])
    assert form == {"grant_type": ["client_credentials"], "scope": ["read"], "audience": ["stock"]}


def test_oauth_can_send_the_clients_credentials_in_the_body(send, server):
    send(oauth(server, clientAuthentication="credentialsBody"))
    assert parse_qs(server.requests[0]["body"])["client_secret"] == ["open-sesame"]


def test_a_context_gives_the_query_parameters(send):
    request = send({"queryParameters": '={"$top": 2, city: "Bad Ems"}'})
    assert parse_qs(request["path"][2:]) == {"$top": ["2"], "city": ["Bad Ems"]}


def test_a_context_gives_the_headers(send):
    assert send({"headers": '={Origin: "shop"}'})["headers"]["origin"] == "shop"


def test_the_default_content_type_is_json(send):
    assert send({"method": "POST", "body": "={a: 1}"})["headers"]["content-type"] == "application/json"


def test_post_put_and_patch_have_a_body(send):
    for method in ("POST", "PUT", "PATCH"):
        request = send({"method": method, "body": "={a: 1}"})
        assert (request["method"], json.loads(request["body"])) == (method, {"a": 1})


def test_a_multipart_body_has_documents_as_files_and_strings_as_fields(send, scenario):
    scenario.files.append(b"content")
    body = send(MULTIPART, body={"file": FILE, "note": "urgent"})["body"]
    assert all(part in body for part in ('name="file"; filename="a.txt"', "\r\ncontent\r\n", "\r\nurgent\r\n"))


def test_difference_a_multipart_body_also_has_other_values(send):
    assert '{"a":1}' in send(MULTIPART, body={"details": {"a": 1}})["body"]


def test_a_json_body_has_documents_in_base64(send, scenario):
    scenario.files.append(b"abc")
    assert json.loads(send({"method": "POST"}, body={"file": FILE})["body"]) == {"file": "YWJj"}


def test_skip_encoding_sends_an_encoded_url_unchanged(send):
    assert send({"skipEncoding": "true"}, "/a%2Fb?c=%26")["path"] == "/a%2Fb?c=%26"


def test_a_url_can_name_an_odata_resource(send):
    assert send(path="/Orders('7')")["path"] == "/Orders('7')"


def test_both_timeouts_are_20_seconds_by_default():
    assert read_timeouts() == (20, 20)


def test_connecting_may_take_as_long_as_the_connection_timeout(send, monkeypatch):
    # Every connection now takes longer than the sender's own limit for one address.
    monkeypatch.setattr(http_client, "_CONNECT_SECONDS", 0)
    assert send({"connectionTimeoutInSeconds": "=600"})


def test_the_read_timeout_ends_the_wait_for_a_response(scenario, server):
    assert scenario.run(rest_task(f"{server.url}/slow", {"readTimeoutInSeconds": "=0.01"})).action == "failure"


def test_difference_a_timeout_of_zero_is_15_minutes():
    assert read_timeouts(connectionTimeoutInSeconds=0, readTimeoutInSeconds=0) == (900, 900)


def test_difference_a_missing_read_timeout_equals_the_connection_timeout():
    assert read_timeouts(connectionTimeoutInSeconds=60) == (60, 60)


def test_a_secret_can_be_part_of_a_computed_text(send):
    assert send({"headers": f'={{a: stage + "/{KEY}/b"}}'}, stage="test")["headers"]["a"] == "test/open-sesame/b"


def test_the_deprecated_placeholder_without_braces_works(send):
    assert send({"headers.a": "secrets.KEY"})["headers"]["a"] == "open-sesame"


def test_a_secret_is_filled_only_in_the_field_in_which_the_model_names_it(send):
    assert send({"headers.a": KEY, "headers.b": "=note"}, note=KEY)["headers"]["b"] == KEY


def test_a_secret_is_no_variable(send):
    assert "a" not in send({"headers.a": "=secrets.KEY"})["headers"]


def test_difference_a_result_expression_gets_no_secrets(answer):
    assert answer(resultExpression=f'={{a: "{KEY}"}}').body["variables"] == {"a": KEY}


def test_the_result_variable_has_the_complete_response(scenario, server):
    scenario.store_secret("AWS_REGION", "eu-central-1")
    server.planned["/"] = [(200, {"x-region": "eu-central-1"}, {"region": "eu-central-1"})]
    result = scenario.finish(rest_task(server.url, resultVariable="all"))["all"]
    assert result.pop("headers")["x-region"] == "eu-central-1"
    assert result == {"status": 200, "body": {"region": "eu-central-1"}, "reason": "OK", "document": None}


def test_difference_a_credential_in_a_response_is_masked(scenario, server):
    assert scenario.finish(rest_task(f"{server.url}/{KEY}", resultExpression="={a: body.path}")) == {"a": "/***"}


def test_the_result_expression_reads_the_status_headers_and_body(answer):
    report = answer(resultExpression='={a: status, b: get value(headers, "x-shop"), c: body.stock}')
    assert report.body["variables"] == {"a": 200, "b": "north", "c": 4}


def test_the_result_expression_also_finds_them_within_response(answer):
    assert answer(resultExpression="={a: response.body.stock * 2}").body["variables"] == {"a": 8}


def test_the_result_expression_sees_no_process_variables(answer):
    assert answer(resultExpression="={a: order}").body["variables"] == {"a": None}


def test_a_result_variable_and_a_result_expression_work_together(answer):
    assert set(answer(resultVariable="all", resultExpression="={a: 1}").body["variables"]) == {"all", "a"}


def test_a_stored_response_is_a_document(scenario, server):
    server.planned["/"] = [(200, {}, b"content")]
    task = rest_task(server.url, {"storeResponse": "=true"}, resultExpression="={id: response.document.documentId}")
    assert (scenario.finish(task), scenario.files) == ({"id": "d"}, [b"content"])


def test_an_error_status_fails_the_job_with_the_variable_error(answer):
    report = answer(400)
    error = report.body["variables"]["error"]
    assert (report.action, error["code"], error["message"]) == ("failure", "400", "Bad Request")
    assert error["type"] == "io.camunda.connector.api.error.ConnectorException"
    response = error["variables"]["response"]
    assert (response["body"], response["headers"]["x-shop"]) == ({"stock": 4}, "north")


def test_null_or_an_empty_context_from_the_error_expression_changes_nothing(answer):
    for rule in ("=null", "={}"):
        assert [answer(it, errorExpression=rule).action for it in (200, 500)] == ["completion", "failure"]


def test_a_context_with_a_type_and_a_code_is_a_bpmn_error(answer):
    assert answer(errorExpression='={errorType: "bpmnError", code: "LOW"}').body["errorCode"] == "LOW"


def test_a_bpmn_error_needs_a_code(answer):
    assert answer(errorExpression='=bpmnError("", "low")').action == "failure"


def test_a_successful_response_can_become_a_bpmn_error(answer):
    report = answer(errorExpression='=if response.body.stock < 5 then bpmnError("LOW", "few") else null')
    assert report == ("error", {"errorCode": "LOW", "errorMessage": "few", "variables": {}})


def test_a_bpmn_error_can_pass_on_the_failed_responses_body(answer):
    rule = '=if matches(error.code, "409") then bpmnError("LOW", "few", error.variables.response.body) else null'
    assert answer(409, errorExpression=rule).body["variables"] == {"stock": 4}
    assert answer(errorExpression=rule).action == "completion"


def test_the_error_expression_reads_the_mapped_variables(answer):
    report = answer(resultExpression='={a: "LOW"}', errorExpression="=bpmnError(a, response.a)")
    assert (report.body["errorCode"], report.body["errorMessage"]) == ("LOW", "LOW")


def test_difference_the_error_expression_still_reads_a_response_that_was_mapped(answer):
    assert answer(resultVariable="all", errorExpression='=bpmnError(response.reason, "")').body["errorCode"] == "OK"


def test_the_general_error_expression_turns_each_failed_call_into_a_bpmn_error(answer, scenario, server):
    assert [answer(it, errorExpression=GENERAL_RULE).action for it in (200, 404)] == ["completion", "error"]
    slow = rest_task(f"{server.url}/slow", {"readTimeoutInSeconds": "=0.01"}, errorExpression=GENERAL_RULE)
    assert scenario.run(slow).action == "error"


def test_a_job_error_has_no_retries_and_no_backoff_by_default(answer):
    action, body = answer(errorExpression='=jobError("low")')
    assert (action, body["errorMessage"], body["retries"], body["retryBackOff"]) == ("failure", "low", 0, 0)


def test_a_job_error_sets_variables_retries_and_a_backoff(answer):
    body = answer(errorExpression='=jobError("low", {a: 1}, 7, @"PT5S")').body
    assert (body["variables"]["a"], body["retries"], body["retryBackOff"]) == (1, 7, 5000)


def test_the_error_expression_reads_the_jobs_retries(answer):
    assert answer(504, 9, errorExpression='=jobError("late", {}, job.retries - 1)').body["retries"] == 8


def test_a_call_has_three_attempts_without_a_pause_by_default(answer):
    body = answer(500, None).body
    assert (body["retries"], body["retryBackOff"]) == (2, 0)


def test_the_task_definition_sets_the_retries(answer):
    assert answer(500, 6).body["retries"] == 5


def test_a_header_sets_the_pause_between_attempts(answer):
    assert answer(500, retryBackoff="PT2M").body["retryBackOff"] == 120_000
