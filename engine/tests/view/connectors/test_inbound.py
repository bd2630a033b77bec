"""A node serves the webhooks of its models, straight after their deployment."""

import hmac

import pytest
from flowplane_engine.node.routes.inbound_routes import MAX_BODY_BYTES
from joserfc import jwk, jwt
from tests.languages.bpmn.build import boundary, catch, end, message, process, receive_task, service_task, start
from tests.node.rest.client import result_of
from tests.view.connectors.parts import SECRET, echo, webhook

from tests.waiting import wait_until

pytestmark = pytest.mark.product

KEY = "{{secrets.KEY}}"
BASIC = {"auth.type": "BASIC", "auth.username": "ann", "auth.password": KEY}
HMAC = {"shouldValidateHmac": "enabled", "hmacSecret": KEY, "hmacHeader": "X-Sign", "hmacAlgorithm": "sha_256"}
BY_ID = {"correlationKeyExpression": "=request.body.id"}


def wait_for_end(client, key):
    wait_until(lambda: client.ask(f"instances/{key}")["state"] == "completed")


def test_bodies_of_each_kind_become_variables(client):
    client.deploy(echo({"method": "post"}))
    result = client.hook("echo", json={"note": KEY}, params={"a": "b c"}, headers={"X-N": "1"}).json()
    assert (result["body"], result["params"], result["headers"]["x-n"]) == ({"note": KEY}, {"a": "b c"}, "1")
    assert client.hook("echo", data={"a": "ä"}).json()["body"] == {"a": "ä"}
    assert client.hook("echo", content="<a/>").json()["body"] == "<a/>"
    refused = [
        client.hook("echo", content="{", headers={"content-type": "application/json"}),
        client.hook("echo", content="[" * 400 + "]" * 400),
        client.hook("other"),
        client.hook("echo", "GET"),
        client.hook("echo", content=bytes(MAX_BODY_BYTES + 1)),
    ]
    assert [it.status_code for it in refused] == [400, 400, 404, 405, 413]
    client.deploy(echo(resultExpression="={a: request.body.a, name: documents[1].metadata.fileName}"))
    assert client.hook("echo", data={"a": "b"}, files={"f": ("c.txt", b"d")}).json() == {"a": "b", "name": "c.txt"}
    latin = b'--x\r\nContent-Disposition: form-data; name="f"; filename="\xfc.txt"\r\n\r\nd\r\n--x--\r\n'
    form = {"content-type": "multipart/form-data; boundary=x"}
    assert client.hook("echo", content=latin, headers=form).json()["name"] == "ü.txt"
    assert client.hook("echo", content=latin[:-9], headers=form).status_code == 400


def test_verification_and_activation_come_before_any_instance(client):
    answer = '{statusCode: 202, body: request.params.challenge, headers: {"X-A": "b", "Set-Cookie": "a=b"}}'
    inbound = {"verificationExpression": f'=if request.params.token = "{KEY}" then {answer} else null'}
    client.deploy(echo(inbound, activationCondition="=request.body.go", consumeUnmatchedEvents="false"))
    response = client.hook("echo", "GET", params={"token": SECRET, "challenge": "17"})
    assert (response.status_code, response.text, response.headers["x-a"]) == (202, "17", "b")
    assert "set-cookie" not in response.headers
    assert response.headers["content-security-policy"].startswith("sandbox")
    assert [client.hook("echo", json={"go": it}, params={"token": KEY}).status_code for it in (False, True)] == [
        422,
        200,
    ]


@pytest.mark.parametrize(
    ("inbound", "prove"),
    [
        (BASIC, lambda key: {"auth": ("ann", key)}),
        (HMAC, lambda key: {"headers": {"x-sign": f"sha256={hmac.digest(key.encode(), b'text', 'sha256').hex()}"}}),
        (
            {"auth.type": "APIKEY", "auth.apiKey": KEY, "auth.apiKeyLocator": '=split(request.headers.key, " ")[2]'},
            lambda key: {"headers": {"key": f"Key {key}"}},
        ),
    ],
)
def test_only_the_right_secret_opens_a_webhook(client, inbound, prove):
    client.deploy(echo(inbound))
    responses = [client.hook("echo", content="text", **it) for it in ({}, prove(KEY), prove(SECRET))]
    assert [it.status_code for it in responses] == [401, 401, 200]
    assert responses[-1].json()["headers"].get("authorization", "Basic ***") == "Basic ***"

    client.store_secret("PASTED", f"{SECRET}\r\n")
    client.deploy(echo({name: it.replace(KEY, "{{secrets.PASTED}}") for name, it in inbound.items()}))
    assert client.hook("echo", content="text", **prove(SECRET)).status_code == 200


def test_a_signature_can_cover_the_url(client, node):
    def send(context):
        signed = f"http://127.0.0.1:{node.port}/inbound/{context}a1b2".encode()
        headers = {"x-sign": hmac.digest(SECRET.encode(), signed, "sha256").hex()}
        return client.hook("echo", data={"b": "2", "a": "1"}, headers=headers).status_code

    client.deploy(echo(HMAC | {"hmacScopes": '=["URL", "BODY"]'}))
    assert [send("echo"), send("other")] == [200, 401]


def test_a_token_needs_its_issuers_key_its_claims_and_its_roles(client, server):
    def send(key, algorithm="ES256", **claims):
        token = jwt.encode({"alg": algorithm}, {"aud": "shop", "exp": 2**33, "roles": ["admin"]} | claims, key)
        return client.hook("echo", headers={"authorization": f"Bearer {token}"}).status_code

    right, wrong, shared = jwk.ECKey.generate_key(), jwk.ECKey.generate_key(), jwk.OctKey.generate_key()
    server.planned["/"] = [(200, {}, {"keys": [right.as_dict(private=False), shared.as_dict()]})]
    rules = {"jwkUrl": server.url, "audience": "shop", "permissionsExpression": "=roles"}
    rules["requiredPermissions"] = '=["admin"]'
    client.deploy(echo({"auth.type": "JWT"} | {f"auth.jwt.{name}": it for name, it in rules.items()}))
    assert {send(wrong), send(shared, "HS256"), send(right, exp=1), send(right, aud="other")} == {401}
    assert (send(right, roles=[]), send(right), server.paths) == (403, 200, ["/"])


@pytest.mark.parametrize(
    "inbound",
    [
        {"auth.type": "MTLS"},
        {"auth.password": "a"},
        {"secret": KEY},
        HMAC | {"hmacScopes": '=["TIMESTAMP"]'},
        {"auth.type": "NONE", "auth.ips": "a"},
        HMAC | {"hmacSecret": "secrets.NO"},
    ],
)
def test_unknown_authentication_and_missing_secrets_refuse_all(client, inbound):
    assert ("refuses all" in str(client.list_warnings(echo(inbound)))) is ("secrets.NO" not in inbound.values())
    assert client.hook("echo").status_code == 503
    assert all(it["problem"] for it in client.ask("connectors")["webhooks"] if it["path"] == "/inbound/echo")


def test_messages_start_and_continue_an_instance_once(client):
    first = webhook("placed", messageIdExpression="=request.body.id", resultExpression="={id: request.body.id}")
    model = process(
        start(event=message("placed"), extensions=first),
        catch("paid", message("paid", "=id"), extensions=webhook("paid", **BY_ID)),
        receive_task("sent", message("sent", "=id"), extensions=webhook("sent", messageTtl="PT5M", **BY_ID)),
        service_task("wait"),
        [boundary("stop", "wait", message("stop", "=id"), extensions=webhook("stop", **BY_ID)), end()],
        process_id="order",
    )
    client.deploy(model)
    assert client.hook("paid", json={}).status_code == 422
    for context in ("sent", "placed", "paid", "stop"):
        assert result_of(client.hook(context, json={"id": 7}))["messageKey"]
    assert result_of(client.hook("placed", json={"id": 7})) == {}
    (key,) = client.keys(process="order")
    wait_for_end(client, key)


def test_an_earlier_version_keeps_its_address_while_instances_run_but_not_its_weaker_guard(client):
    def deploy(context, inbound=None):
        waiting = catch("wait", message("reply", "=id"), extensions=webhook(context, inbound, **BY_ID))
        client.deploy(process(start(), waiting, process_id="versions"))
        return client.start("versions", id=context)

    key, _, _ = deploy("old"), deploy("new"), deploy("new", BASIC)
    assert [client.hook(it, json={"id": it}).status_code for it in ("old", "new")] == [200, 401]
    wait_for_end(client, key)
    assert client.hook("old", json={"id": "old"}).status_code == 404


def test_the_first_process_keeps_an_address_until_it_is_deleted(client):
    def deploy(process_id, answer):
        hook = webhook("shared", {"responseBodyExpression": f'="{answer}"'})
        (deployed,) = client.deploy(process(start(extensions=hook), end(), process_id=process_id))
        return deployed["processDefinition"]["processDefinitionKey"]

    keys = {name: deploy(name[0], name) for name in ("a1", "b1", "a2")}
    problems = {it["process_id"]: it["problem"] for it in client.ask("connectors")["webhooks"]}
    assert (problems["a"], "process a already uses" in problems["b"]) == (None, True)
    for name in ("a2", "a1", "b1"):
        assert client.hook("shared").text == name
        client.post(f"resources/{keys[name]}/deletion")
    assert client.hook("shared").status_code == 404
