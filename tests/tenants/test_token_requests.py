"""The token endpoint's scopes, limits, hints and metadata."""

import pytest
from django.core.cache import caches
from oauthlib.oauth2 import BackendApplicationClient

from tenants import tokens
from tenants.api import throttling
from tests.factories import make_audience, make_credential

pytestmark = pytest.mark.django_db
BOTH = "clusters:read members:read"


@pytest.fixture
def request_token(client, alice):
    tokens.ensure_signing_key()
    own = make_credential(alice, scopes=BOTH.split())

    def post(new=own, address="192.0.2.1", query="", **fields):
        grant = {"grant_type": "client_credentials", "client_id": new.credential.client_id, "client_secret": new.secret}
        return client.post(f"/oauth/token{query}", grant | fields, REMOTE_ADDR=address)

    return post


@pytest.fixture
def limited(settings, monkeypatch):
    settings.API_REQUESTS = settings.API_REQUESTS | {"tokens": 3, "token_failures": 2}
    monkeypatch.setattr(throttling, "monotonic", lambda: 15.5)
    caches["requests"].clear()


def test_a_token_has_the_scopes_that_were_requested(request_token, anonymous):
    for scope, granted in {"": BOTH, " clusters:read  clusters:read": "clusters:read"}.items():
        body = request_token(scope=scope).json()
        anonymous.credentials(HTTP_AUTHORIZATION=f"Bearer {body['access_token']}")
        assert body["scope"] == granted == " ".join(anonymous.get("/api/v1/me").json()["permissions"])
    assert "token lacks the scope “members:read”" in anonymous.get("/api/v1/members").json()["detail"]
    invited = anonymous.post("/api/v1/invitations", {"email": "a@example.com", "role": "viewer"}, format="json")
    assert "token lacks the scope “members:write”" in invited.json()["detail"]
    assert "no API credential can have" in anonymous.get("/api/v1/organizations/current/export").json()["detail"]


def test_default_scopes_of_client_libraries_are_ignored(request_token, anonymous):
    defaults = ("openid profile", "x/.default", "zeebe", "Zeebe,Tasklist,Operate", "Console", "*")
    for scope, granted in (dict.fromkeys(defaults, BOTH) | {"openid clusters:read": "clusters:read"}).items():
        body = BackendApplicationClient("id").parse_request_body_response(request_token(scope=scope).text, scope)
        anonymous.credentials(HTTP_AUTHORIZATION=f"Bearer {body['access_token']}")
        assert anonymous.get("/api/v1/me").json()["permissions"] == granted.split()


def test_a_scope_that_cannot_be_honoured_is_refused(request_token, alice):
    for scope in ("clusters:write", "cluster:read", "clusters:read,members:read"):
        assert request_token(scope=scope).json()["error"] == "invalid_scope"
    assert request_token(query="?scope=clusters:read").json()["error"] == "invalid_request"
    worker = make_credential(alice, audience_id=make_audience(alice.organization).pk)
    assert request_token(worker, scope="clusters:read").json()["error"] == "invalid_scope"
    assert request_token(worker, scope="Zeebe,Operate").json().keys() == {"access_token", "token_type", "expires_in"}


def test_tokens_are_rate_limited_per_secret(request_token, alice, limited, monkeypatch):
    responses = [request_token(address=f"192.0.2.{number}") for number in range(4)]
    assert [response.status_code for response in responses] == [200, 200, 200, 429]
    assert (responses[-1]["Retry-After"], responses[-1].json()["error"]) == ("45", "too_many_requests")
    assert request_token(make_credential(alice)).status_code == 200
    monkeypatch.setattr(throttling, "monotonic", lambda: 60.5)
    assert request_token().status_code == 200


def test_failure_limit_does_not_block_valid_requests(request_token, limited):
    assert [request_token(client_secret="wrong").status_code for _ in range(4)] == [401, 401, 429, 429]
    assert request_token(client_secret="wrong", address="192.0.2.2").status_code == 401
    assert request_token().status_code == 200


def test_copy_and_paste_mistakes_get_a_hint(request_token):
    hints = {
        "x\r": "line break",
        "x ": "white space",
        "'x'": "quotation",
        "\ufeffx": "invisible",
        "<a b>": "placeholder",
    }
    for name, status in (("client_id", 401), ("client_secret", 401), ("audience", 400)):
        for value, hint in hints.items():
            response = request_token(**{name: value})
            assert response.status_code == status
            assert response.json()["error_description"].startswith(name)
            assert hint in response.json()["error_description"]


def test_missing_credentials_are_an_invalid_client(request_token):
    for response in (request_token(client_id=""), request_token(client_secret="")):
        assert (response.status_code, response.json()["error"]) == (401, "invalid_client")


@pytest.mark.parametrize("name", ["oauth-authorization-server", "openid-configuration"])
def test_discovery_lists_the_token_endpoint_and_keys(client, settings, name):
    metadata = client.get(f"/.well-known/{name}").json()
    assert (metadata["issuer"], metadata["token_endpoint"]) == (settings.API_URL, settings.TOKEN_URL)
    assert client.get(metadata["jwks_uri"]).json() == tokens.public_jwks()
