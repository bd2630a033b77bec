"""A node runs REST connectors as they are modelled."""

import gzip
import json
from base64 import b64encode
from urllib.parse import parse_qs, quote

import pytest
from flowplane_engine.view.connectors.rest_client import MAX_RESPONSE_BYTES
from flowplane_engine.view.connectors.worker import CALLS_PER_HOST
from flowplane_engine.view.stalls.incident_advice import advise
from tests.languages.bpmn.build import boundary, end, error, process, start
from tests.view.connectors.parts import REST, SECRET, EchoServer, rest_task, webhook
from tests.view.receiver import Receiver

from tests.waiting import wait_until

pytestmark = pytest.mark.product

KEY = "{{secrets.KEY}}"


def authentication(kind, **settings):
    return {f"authentication.{name}": value for name, value in {"type": kind, **settings}.items()}


def oauth(url, **settings):
    client = {"oauthTokenEndpoint": url, "clientId": "shop", "clientSecret": KEY}
    return authentication("oauth-client-credentials-flow", **client, **settings)


def test_a_request_has_the_models_secrets_and_its_echo_has_none(client, server):
    inputs = {"method": "post", "queryParameters": '={q: "a b", no: null}', "headers": '={"X-N": 1, Host: "other"}'}
    inputs |= {"body": '={key: "secrets.KEY", note: note, price: 0.1, no: null}', "ignoreNullValues": "=true"}
    task = rest_task(f"{server.url}/ä%2F?x=1", inputs, resultVariable="all", resultExpression="={sent: body.body}")
    result = client.finish(task, note=KEY)
    (request,) = server.requests
    assert (request["path"], request["headers"]["x-n"]) == ("/%C3%A4%2F?x=1&q=a%20b", "1")
    assert request["headers"]["host"] in server.url
    assert json.loads(request["body"]) == {"key": SECRET, "note": KEY, "price": 0.1}
    assert (json.loads(result["sent"])["key"], result["all"]["status"]) == ("***", 200)


@pytest.mark.parametrize(
    ("inputs", "sent"),
    [
        (authentication("bearer", token=KEY), f"Bearer {SECRET}"),
        (authentication("basic", username="secrets.USER", password=KEY), b64encode(f"ann:{SECRET}".encode()).decode()),
        (authentication("apiKey", apiKeyLocation="headers", name="X-Key", value=KEY), f"'x-key': '{SECRET}'"),
        (authentication("apiKey", apiKeyLocation="query", name="key", value=KEY), f"?key={quote(SECRET, '')}"),
        ({"headers.Content-Type": "application/x-www-form-urlencoded", "body.a": KEY}, f"a={quote(SECRET, '')}"),
        ({"headers.Content-Type": "text/plain", "body": KEY}, f"'body': '{SECRET}'"),
    ],
)
def test_each_kind_of_credential_is_sent_and_masked(client, server, inputs, sent):
    result = client.finish(rest_task(server.url, {"method": "POST", **inputs}, resultVariable="all"))
    assert sent in str(server.requests)
    assert sent not in str(result)


def test_a_call_over_tls_needs_a_trusted_certificate(client, tls_server, tmp_path):
    tls_server.page = json.dumps(list(range(50_000))).encode()
    assert client.finish(rest_task(tls_server.url("/"), resultExpression="={n: count(body)}")) == {"n": 50_000}
    with Receiver(tmp_path) as unknown:
        assert "certificate" in client.fail(rest_task(unknown.url("/"), {"method": "POST", "body": KEY}))
    assert not unknown.requests


def test_a_token_is_kept_until_the_server_refuses_it(client, server):
    server.planned["/token"] = [(200, {}, {"access_token": f"token-{it}", "expires_in": 3600}) for it in "ab"]
    server.planned["/"] = [(503, {}, b""), (401, {}, b"")]
    inputs = oauth(f"{server.url}/token", scopes="read write", clientAuthentication="credentialsBody")
    result = client.finish(rest_task(server.url, inputs, 3, resultExpression="=response.body.headers"))
    assert server.paths == ["/token", "/", "/", "/token", "/"]
    assert parse_qs(server.requests[0]["body"])["client_secret"] == [SECRET]
    assert (server.requests[-1]["headers"]["authorization"], result["authorization"]) == (
        "Bearer token-b",
        "Bearer ***",
    )


def test_the_error_expression_decides_what_a_response_means(client, server):
    rule = """=if matches(error.code, "404") then bpmnError("GONE", error.message, error.variables.response.body)
        else if error.code = "409" then ignoreError({known: true})
        else if response.body.busy = true then jobError("busy", {}, job.retries - 1, @"PT0.01S") else null"""
    parts = rest_task(server.url, None, 2, errorExpression=rule), [boundary("gone", "call", error("GONE")), end("lost")]
    server.planned["/"] = [(404, {}, {"why": "sold"}), (409, {}, b""), *[(200, {}, {"busy": True})] * 2]
    assert [client.finish(*parts), client.finish(*parts)] == [{"why": "sold"}, {"known": True}]
    assert (client.fail(*parts), client.finish(*parts), len(server.requests)) == ("busy", {}, 5)


@pytest.mark.parametrize(("back_off", "retry_after"), [("PT1H", "0"), ("PT0S", "600")])
def test_a_failed_call_waits_for_its_back_off(client, server, back_off, retry_after):
    server.planned["/"] = [(500, {"Retry-After": retry_after}, SECRET)]
    client.deploy(process(start(), rest_task(server.url, None, 3, retryBackoff=back_off)))
    key = str(client.start())
    (job,) = wait_until(
        lambda: [it for it in client.ask("jobs", state="retrying")["items"] if it["instance_key"] == key]
    )
    assert (job["retries"], job["failure"]) == (2, "The server responded with 500.")


def test_what_cannot_work_is_an_incident_without_a_further_call(client, server):
    message = client.fail(rest_task(server.url, {"headers.a": "secrets.OTHER"}, 3))
    assert "no secret OTHER" in message
    assert advise("no_retries", message).startswith("Add the secret")
    assert ("OTHER", True) in [(it["name"], it["is_missing"]) for it in client.ask("secrets")["items"]]
    assert "of one line" in client.fail(rest_task(server.url, {"headers.a": "=text"}, 3), text="1\r\nb: 2")
    unknown = rest_task(server.url, authentication("ntlm"), 3)
    assert "unknown authentication 'ntlm'" in str(client.list_warnings(process(start(), unknown)))
    assert "authentication.type" in client.fail(unknown)
    assert "because it has no URL" in str(client.list_warnings(process(start(), rest_task("", None, 3))))
    assert "cannot be read" in client.fail(rest_task(server.url, None, 3, resultExpression="={"))
    server.planned["/"] = [(200, {"content-encoding": "gzip"}, gzip.compress(bytes(2 * MAX_RESPONSE_BYTES)))]
    assert "more than 4 MB" in client.fail(rest_task(server.url, None, 3))
    assert server.paths == ["/"]
    assert "did not respond" in client.fail(rest_task(f"{server.url}/slow", {"readTimeoutInSeconds": "=0.05"}))


def test_redirects_and_token_endpoints_obey_the_address_rules(client, server):
    with EchoServer() as other, EchoServer("127.0.0.2") as outside:
        server.planned["/"] = [(302, {"location": it.url}, b"") for it in (other, outside)]
        client.finish(rest_task(server.url, {"headers.x-key": KEY, **authentication("bearer", token=KEY)}))
        for task in (rest_task(server.url), rest_task(outside.url), rest_task(server.url, oauth(outside.url))):
            assert "not allowed" in client.fail(task)
    assert (other.paths, outside.paths) == (["/"], [])
    assert SECRET not in str(other.requests)


def test_a_response_becomes_a_document_that_later_requests_send(client, server):
    server.planned["/"] = [(200, {"content-type": "image/png"}, b"\x89PNG " + SECRET.encode())]
    stored = client.finish(rest_task(server.url, {"storeResponse": "=true"}, resultExpression="={file: document}"))
    for kind in ("multipart/form-data", "application/json"):
        client.finish(
            rest_task(server.url, {"method": "POST", "headers.content-type": kind, "body.a": "=file"}), **stored
        )
    assert "image/png\r\n\r\n\x89PNG ***\r\n" in server.requests[1]["body"]
    assert json.loads(server.requests[2]["body"]) == {"a": b64encode(b"\x89PNG ***").decode()}


def test_a_slow_host_delays_no_other_and_gets_each_call_once(client, server):
    client.deploy(process(start(), rest_task(f"{server.url}/slow", {"readTimeoutInSeconds": "0"}), process_id="slow"))
    keys = [client.start("slow") for _ in range(3 * CALLS_PER_HOST)]
    wait_until(lambda: len(server.requests) >= CALLS_PER_HOST)
    # The engine hands all jobs out again.
    for job in client.ask("jobs", process="slow", state="activated")["items"]:
        client.send("PATCH", f"jobs/{job['key']}", changeset={"timeout": 0})
    with EchoServer() as other:
        client.finish(rest_task(other.url))
    assert len(server.requests) == CALLS_PER_HOST
    server.may_respond.set()
    wait_until(lambda: set(client.keys(process="slow", state="completed")) == set(keys))
    assert len(server.requests) == len(keys)


def test_while_the_switch_is_off_the_jobs_are_left_to_workers(client, server):
    model = process(start(extensions=webhook("off")), rest_task(server.url), process_id="off")
    assert client.list_warnings(model) == []
    client.switch(False)
    assert "switched off" in str(client.list_warnings(model))
    assert client.hook("off").status_code == 404
    client.start("off")
    wait_until(lambda: client.take_jobs(REST))
    key = client.start("off")
    assert not server.requests
    client.switch(True)
    wait_until(lambda: key in client.keys(process="off", state="completed"))
