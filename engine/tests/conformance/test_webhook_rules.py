"""The rules of inbound webhooks.

They come from these pages of Camunda 8's documentation, below components/connectors: protocol/http-webhook,
use-connectors/index and use-connectors/inbound.
"""

import hmac
import json
from base64 import b64encode

import pytest
from joserfc import jwk, jwt
from tests.languages.bpmn.build import boundary, catch, end, event_subprocess, message, service_task, start
from tests.view.connectors.parts import EchoServer, webhook
from tests.view.connectors.scenario import ConnectorScenario

KEY = "{{secrets.KEY}}"
URL = "https://shop.example/inbound/orders"
HMAC = {"shouldValidateHmac": "enabled", "hmacSecret": KEY, "hmacHeader": "X-Sign", "hmacAlgorithm": "sha_256"}
BY_ID = {"correlationKeyExpression": "=request.body.id"}


@pytest.fixture
def scenario(tmp_path):
    scenario = ConnectorScenario(tmp_path)
    scenario.store_secret("KEY", "open-sesame")
    return scenario


@pytest.fixture
def server():
    with EchoServer() as server:
        yield server


def sign(text, algorithm="sha256", prefix=""):
    return {"x-sign": prefix + hmac.digest(b"open-sesame", text.encode(), algorithm).hex()}


def require_token(scenario, server, **rules):
    key = jwk.ECKey.generate_key()
    server.planned["/"] = [(200, {}, {"keys": [key.as_dict(private=False)]})]
    settings = {f"auth.jwt.{name}": value for name, value in {"jwkUrl": server.url, **rules}.items()}
    scenario.listen({"auth.type": "JWT", **settings})
    return key


def send_token(scenario, key, **claims):
    token = jwt.encode({"alg": "ES256"}, {"exp": 2**33, **claims}, key)
    return scenario.hook(headers={"authorization": f"Bearer {token}"}).status


def wait_for(name, **settings):
    return catch(name, message(name, "=id"), extensions=webhook("orders", **BY_ID, **settings))


def list_messages(scenario):
    return [(it["name"], it["correlationKey"]) for it in scenario.commands]


def test_the_webhooks_id_is_its_address_below_inbound(scenario):
    scenario.listen()
    assert [scenario.hook(target=it).status for it in ("orders", "other")] == [200, 404]


def test_each_request_to_a_plain_start_event_starts_an_instance(scenario):
    scenario.listen()
    scenario.hook()
    scenario.hook()
    assert [it["processDefinitionKey"] for it in scenario.commands] == ["1", "1"]


def test_a_process_with_a_webhook_can_still_be_started_directly(scenario):
    scenario.listen()
    assert scenario.start()


def test_a_webhook_takes_one_method_or_any(scenario):
    for method, statuses in (("put", [200, 405]), ("any", [200, 200])):
        scenario.listen({"method": method})
        assert [scenario.hook(method=it).status for it in ("PUT", "GET")] == statuses


def test_a_signature_covers_the_body_by_default(scenario):
    scenario.listen(HMAC)
    assert [scenario.hook(it, sign("[1]")).status for it in ([1], [2])] == [200, 401]


def test_the_model_chooses_the_signatures_algorithm(scenario):
    scenario.listen(HMAC | {"hmacAlgorithm": "sha_512"})
    assert [scenario.hook([1], sign("[1]", it)).status for it in ("sha512", "sha256")] == [200, 401]


def test_a_signature_in_githubs_format_is_accepted(scenario):
    scenario.listen(HMAC | {"hmacScopes": '=["BODY"]'})
    assert scenario.hook([1], sign("[1]", prefix="sha256=")).status == 200


def test_a_signature_can_cover_the_url_with_its_sorted_and_encoded_parameters(scenario):
    scenario.listen(HMAC | {"hmacScopes": '=["URL", "PARAMETERS"]'})
    headers = sign(f"{URL}?city=Bad%20Ems&id=7")
    targets = [f"orders?id={it}&city=Bad%20Ems" for it in (7, 8)]
    assert [scenario.hook(b"", headers, "GET", it).status for it in targets] == [200, 401]


def test_a_signature_can_cover_the_url_with_the_compact_json_body(scenario):
    scenario.listen(HMAC | {"hmacScopes": '=["URL", "BODY"]'})
    headers = sign(URL + '{"id":7,"city":"Bad Ems"}')
    assert [scenario.hook({"id": it, "city": "Bad Ems"}, headers).status for it in (7, 8)] == [200, 401]


def test_the_parameters_of_a_get_request_are_signed_in_place_of_its_body(scenario):
    scenario.listen(HMAC | {"hmacScopes": '=["URL", "BODY"]'})
    headers = sign(f"{URL}?id=7")
    assert [scenario.hook(b"", headers, "GET", f"orders?id={it}").status for it in (7, 8)] == [200, 401]
    assert scenario.hook({"unsigned": 1}, headers, "GET", "orders?id=7").status == 401


def test_basic_authentication_compares_the_user_and_the_password(scenario):
    scenario.listen({"auth.type": "BASIC", "auth.username": "ann", "auth.password": KEY})
    pairs = [b64encode(it).decode() for it in (b"ann:open-sesame", b"bob:open-sesame", b"ann:other")]
    assert [scenario.hook(headers={"authorization": f"Basic {it}"}).status for it in pairs] == [200, 401, 401]


def test_an_api_key_can_be_in_the_body(scenario):
    scenario.listen({"auth.type": "APIKEY", "auth.apiKey": KEY, "auth.apiKeyLocator": "=request.body.key"})
    assert [scenario.hook({"key": it}).status for it in ("open-sesame", "other")] == [200, 401]


def test_an_api_key_can_be_part_of_a_header(scenario):
    locator = '=split(request.headers.key, " ")[2]'
    scenario.listen({"auth.type": "APIKEY", "auth.apiKey": KEY, "auth.apiKeyLocator": locator})
    assert scenario.hook(headers={"key": "Bearer open-sesame"}).status == 200


def test_a_token_needs_a_key_from_the_issuers_url(scenario, server):
    key = require_token(scenario, server)
    assert [send_token(scenario, it) for it in (key, jwk.ECKey.generate_key())] == [200, 401]


def test_a_token_needs_all_required_roles(scenario, server):
    key = require_token(scenario, server, permissionsExpression="roles", requiredPermissions='=["a", "b"]')
    assert [send_token(scenario, key, roles=it) for it in (["c", "b", "a"], ["a"])] == [200, 403]


def test_the_expression_for_roles_gets_no_secrets(scenario, server):
    key = require_token(scenario, server, permissionsExpression=f'=["{KEY}"]', requiredPermissions='=["open-sesame"]')
    assert send_token(scenario, key) == 403


def test_the_activation_condition_filters_requests(scenario):
    scenario.listen(activationCondition="=request.body.id = 2", resultExpression="=request.body")
    scenario.hook({"id": 1})
    scenario.hook({"id": 2})
    assert [it["variables"] for it in scenario.commands] == [{"id": 2}]


def test_the_result_expression_reads_the_body_headers_and_parameters(scenario):
    scenario.listen(resultExpression="={all: [request.body.a, request.headers.b, request.params.c]}")
    scenario.hook({"a": 1}, {"b": "2"}, target="orders?c=3")
    assert scenario.commands[0]["variables"] == {"all": [1, "2", "3"]}


def test_the_result_variable_has_the_request(scenario):
    scenario.listen(resultVariable="all")
    scenario.hook({"a": 1})
    result = scenario.commands[0]["variables"]["all"]
    assert (result["request"]["body"], result["connectorData"]) == ({"a": 1}, {})


def test_a_message_start_event_needs_no_correlation_key(scenario):
    scenario.listen(event=message("placed"))
    scenario.hook()
    assert list_messages(scenario) == [("placed", "")]


def test_a_catch_event_takes_its_correlation_key_from_the_request(scenario):
    scenario.deploy(start(), wait_for("paid"))
    scenario.hook({"id": 7})
    assert list_messages(scenario) == [("paid", "7")]


def test_a_boundary_event_can_have_a_webhook(scenario):
    event = boundary("stop", "pack", message("stop", "=id"), extensions=webhook("orders", **BY_ID))
    scenario.deploy(start(), service_task("pack"), [event, end()])
    scenario.hook({"id": "A"})
    assert list_messages(scenario) == [("stop", "A")]


def test_an_event_subprocess_can_have_a_webhook(scenario):
    hook = webhook("orders", correlationRequired="required", **BY_ID)
    scenario.deploy(start(), [event_subprocess("notes", start("note", message("note", "=id"), False, extensions=hook))])
    scenario.hook({"id": "A"})
    assert list_messages(scenario) == [("note", "A")]


def test_an_expression_gives_the_message_id(scenario):
    scenario.listen(event=message("placed"), messageIdExpression="=request.body.id")
    scenario.hook({"id": "A"})
    assert scenario.commands[0]["messageId"] == "A"


def test_equal_requests_without_a_message_id_are_all_published(scenario):
    scenario.listen(event=message("placed"))
    scenario.hook()
    scenario.hook()
    assert len(scenario.commands) == 2


def test_a_duration_says_how_long_the_message_is_buffered(scenario):
    scenario.deploy(start(), wait_for("paid", messageTtl="PT2M"))
    scenario.hook({"id": 7})
    assert scenario.commands[0]["timeToLive"] == 120_000


def test_activation_conditions_choose_among_events_with_one_address(scenario):
    events = [wait_for(it, activationCondition=f'=request.body.type = "{it}"') for it in ("paid", "sent")]
    scenario.deploy(start(), *events)
    scenario.hook({"id": 7, "type": "sent"})
    assert list_messages(scenario) == [("sent", "7")]


def test_difference_a_request_reaches_all_events_whose_conditions_it_meets(scenario):
    scenario.deploy(start(), wait_for("paid"), wait_for("sent"))
    scenario.hook({"id": 7})
    assert list_messages(scenario) == [("paid", "7"), ("sent", "7")]


def test_difference_deduplication_ids_do_not_separate_events_with_one_address(scenario):
    scenario.deploy(start(), wait_for("paid", deduplicationId="a"), wait_for("sent", deduplicationId="b"))
    scenario.hook({"id": 7})
    assert len(scenario.commands) == 2


def test_a_verification_responds_without_starting_an_instance(scenario):
    scenario.listen({"verificationExpression": '={statusCode: 202, headers: {a: "b"}, body: request.body}'})
    response = scenario.hook({"n": 1})
    assert (response.status, response.headers["a"], response.body, scenario.commands) == (202, "b", b'{"n":1}', [])


def test_a_request_passes_if_the_verification_gives_null(scenario):
    scenario.listen({"verificationExpression": "=null"})
    scenario.hook()
    assert scenario.commands


def test_the_response_expression_reads_the_request_and_has_status_200_by_default(scenario):
    scenario.listen({"responseExpression": "={body: {seen: request.body.id}}"})
    response = scenario.hook({"id": 7})
    assert (response.status, response.body) == (200, b'{"seen":7}')


def test_the_response_expression_sets_the_status_and_headers(scenario):
    scenario.listen({"responseExpression": '={statusCode: 201, headers: {"Content-Type": "text/html"}, body: "<p>"}'})
    response = scenario.hook()
    assert (response.status, response.headers["content-type"], response.body) == (201, "text/html", b"<p>")


def test_the_earlier_response_body_expression_can_give_plain_text(scenario):
    scenario.listen({"responseBodyExpression": "=request.body.word"})
    assert scenario.hook({"word": "hello"}).body == b"hello"


def test_the_correlation_of_a_plain_start_has_the_instances_key(scenario):
    scenario.listen({"responseExpression": "={body: correlation}"})
    assert json.loads(scenario.hook().body) == {"processInstanceKey": 7, "tenantId": "<default>"}


def test_the_correlation_of_a_message_has_its_key(scenario):
    scenario.listen({"responseExpression": "={body: correlation}"}, message("placed"))
    assert json.loads(scenario.hook().body) == {"messageKey": 7, "tenantId": "<default>"}


def test_the_correlation_of_a_repeated_message_id_is_empty(scenario):
    scenario.listen({"responseExpression": "={body: correlation}"}, message("placed"), messageIdExpression='="A"')
    scenario.hook()
    assert scenario.hook().body == b"{}"


def test_the_result_and_the_response_can_refer_to_uploaded_files(scenario):
    first = "documents[1].documentId"
    scenario.listen({"responseExpression": f"={{body: {first}}}"}, resultExpression=f"={{id: {first}}}")
    assert scenario.upload(b"content").body == b"d"
    assert (scenario.commands[0]["variables"], scenario.files) == ({"id": "d"}, [b"content"])


def test_difference_a_file_that_the_model_does_not_refer_to_is_not_stored(scenario):
    scenario.listen()
    assert (scenario.upload(b"content").status, scenario.files) == (200, [])
