"""The token endpoint, as standard clients use it, and the signing keys."""

from __future__ import annotations

import base64
import json
import time
from datetime import timedelta
from io import StringIO
from typing import Any, cast
from urllib.parse import quote, urlencode
from uuid import uuid4

import pytest
from cryptography.fernet import Fernet
from django.core.management import call_command
from django.db.models import F
from django.utils import timezone
from joserfc import jwt
from joserfc.jwk import KeySet, RSAKey

from tenants import services, tokens
from tenants.actor import SYSTEM
from tenants.errors import InvalidToken
from tenants.models import Audience, AuditEvent, Credential, CredentialSecret, SigningKey
from tenants.services import NewSecret
from tests.conftest import RestClient, WebClient, web_role
from tests.factories import Person, expire, make_audience, make_credential

pytestmark = pytest.mark.django_db

FORM = "application/x-www-form-urlencoded"


@pytest.fixture(autouse=True)
def signing_key(db: None, system_role: None) -> None:
    tokens.ensure_signing_key()


@pytest.fixture
def audience(alice: Person) -> Audience:
    return make_audience(alice.organization)


@pytest.fixture
def worker(alice: Person, audience: Audience) -> NewSecret:
    """Create a cluster credential."""
    return make_credential(alice, audience_id=audience.pk)


def grant(new: NewSecret, **overrides: str) -> dict[str, str]:
    return {
        "grant_type": "client_credentials",
        "client_id": new.credential.client_id,
        "client_secret": new.secret,
        **overrides,
    }


def request_token(client: WebClient, fields: dict[str, str], **headers: str) -> Any:
    return client.post("/oauth/token", urlencode(fields), content_type=FORM, headers=headers)


def claims_of(token: str) -> dict[str, Any]:
    """Verify the token with the published keys, as an engine would, and return its claims."""
    return dict(jwt.decode(token, KeySet.import_key_set(cast(Any, tokens.public_jwks())), algorithms=["RS256"]).claims)


def basic(client_id: str, secret: str) -> str:
    return "Basic " + base64.b64encode(f"{quote(client_id, safe='')}:{quote(secret, safe='')}".encode()).decode()


def test_form_request_returns_a_cluster_token(
    client: WebClient, worker: NewSecret, audience: Audience, settings: Any
) -> None:
    response = request_token(client, grant(worker, audience=str(audience.pk)))
    assert response.status_code == 200
    assert response["Cache-Control"] == "no-store"
    body = response.json()
    assert (body["token_type"], body["expires_in"]) == ("Bearer", settings.TOKEN_LIFETIME_SECONDS)
    claims = claims_of(body["access_token"])
    assert claims["iss"] == settings.API_URL
    assert claims["aud"] == [f"{audience.pk}/1"]
    assert claims["sub"] == claims["client_id"] == claims["azp"] == worker.credential.client_id
    assert claims["exp"] - claims["iat"] == settings.TOKEN_LIFETIME_SECONDS
    assert claims["jti"]


def test_json_and_basic_auth_are_accepted(client: WebClient, worker: NewSecret) -> None:
    assert client.post("/oauth/token", grant(worker), content_type="application/json").status_code == 200
    header = basic(worker.credential.client_id, worker.secret)
    response = request_token(client, {"grant_type": "client_credentials"}, Authorization=header)
    assert response.status_code == 200


def test_basic_auth_may_have_a_colon_after_its_scheme(client: WebClient, worker: NewSecret) -> None:
    header = basic(worker.credential.client_id, worker.secret).replace("Basic", "Basic:", 1)
    assert request_token(client, {"grant_type": "client_credentials"}, Authorization=header).status_code == 200


def test_every_token_differs(client: WebClient, worker: NewSecret) -> None:
    assert len({request_token(client, grant(worker)).json()["access_token"] for _ in range(3)}) == 3


def test_requested_audience_stays_the_same_after_access_is_revoked(
    client: WebClient, worker: NewSecret, audience: Audience
) -> None:
    services.increment_token_version(audience.pk)
    response = request_token(client, grant(worker, audience=str(audience.pk)))
    assert claims_of(response.json()["access_token"])["aud"] == [f"{audience.pk}/2"]


def refuse_wrong_secret(new: NewSecret) -> dict[str, str]:
    return grant(new, client_secret=new.secret + "x")


def refuse_unknown_client(new: NewSecret) -> dict[str, str]:
    return grant(new, client_id="fpc_nobody")


def refuse_odd_client(new: NewSecret) -> dict[str, str]:
    return grant(new, client_id="nul\x00;1=1--")


def refuse_odd_secret(new: NewSecret) -> dict[str, str]:
    return grant(new, client_secret="nul\x00")


def refuse_expired(new: NewSecret) -> dict[str, str]:
    expire(new.credential)
    return grant(new)


def refuse_disabled(new: NewSecret) -> dict[str, str]:
    Credential.objects.filter(pk=new.credential.pk).update(disabled_at=timezone.now())
    return grant(new)


def refuse_revoked(new: NewSecret) -> dict[str, str]:
    Credential.objects.filter(pk=new.credential.pk).update(revoked_at=timezone.now())
    return grant(new)


def refuse_revoked_secret(new: NewSecret) -> dict[str, str]:
    CredentialSecret.objects.filter(pk=new.secret_row.pk).update(revoked_at=timezone.now())
    return grant(new)


def test_all_client_failures_get_the_same_response(client: WebClient, alice: Person, audience: Audience) -> None:
    bodies = []
    for bad_grant in (
        refuse_wrong_secret,
        refuse_unknown_client,
        refuse_odd_client,
        refuse_odd_secret,
        refuse_expired,
        refuse_disabled,
        refuse_revoked,
        refuse_revoked_secret,
    ):
        response = request_token(client, bad_grant(make_credential(alice, audience_id=audience.pk)))
        assert response.status_code == 401, bad_grant
        assert response["WWW-Authenticate"] == 'Basic realm="Flowplane"'
        bodies.append(response.content)
    assert len(set(bodies)) == 1
    assert b'"error": "invalid_client"' in bodies[0]


def test_another_clusters_audience_is_refused(
    client: WebClient, worker: NewSecret, charlie: Person, settings: Any
) -> None:
    others = (str(make_audience(charlie.organization).pk), str(uuid4()), settings.API_AUDIENCE, "zeebe.camunda.io")
    for other in others:
        response = request_token(client, grant(worker, audience=other))
        assert (response.status_code, response.json()["error"]) == (400, "invalid_target")


def test_deleted_cluster_issues_no_tokens(client: WebClient, worker: NewSecret, audience: Audience) -> None:
    services.close_audience(audience.pk)
    response = request_token(client, grant(worker))
    assert (response.status_code, response.json()["error"]) == (400, "invalid_target")


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ({"grant_type": "password"}, "unsupported_grant_type"),
        ({"grant_type": ""}, "invalid_request"),
    ],
)
def test_wrong_grant_type_gets_the_rfc_error_code(
    client: WebClient, worker: NewSecret, change: dict[str, str], error: str
) -> None:
    response = request_token(client, grant(worker, **change))
    assert (response.status_code, response.json()["error"]) == (400, error)
    assert response.json()["error_description"]


@pytest.mark.parametrize("body", [b"", b"{", b"[]", b'{"grant_type": 1}', b"\xff", b"[" * 100_000])
def test_a_body_that_is_not_a_json_object_is_refused(client: WebClient, body: bytes) -> None:
    response = client.post("/oauth/token", body, content_type="application/json")
    assert (response.status_code, response.json()["error"]) == (400, "invalid_request")


@pytest.mark.parametrize(
    "header", ["Basic", "Basic !!!", "Basic " + base64.b64encode(b"no-colon").decode(), "Basic /w=="]
)
def test_a_broken_basic_header_is_refused(client: WebClient, header: str) -> None:
    response = request_token(client, {"grant_type": "client_credentials"}, Authorization=header)
    assert (response.status_code, response.json()["error"]) == (400, "invalid_request")


def test_lone_surrogate_in_a_secret_is_rejected(client: WebClient, worker: NewSecret) -> None:
    body = json.dumps(grant(worker, client_secret="\ud800", audience="\ud800"))
    response = client.post("/oauth/token", body, content_type="application/json")
    assert (response.status_code, response.json()["error"]) == (401, "invalid_client")


def test_a_field_given_twice_is_refused(client: WebClient, worker: NewSecret) -> None:
    doubled = urlencode([*grant(worker).items(), ("audience", "a"), ("audience", "b")])
    response = client.post("/oauth/token", doubled, content_type=FORM)
    assert "more than once" in response.json()["error_description"]


def test_the_token_endpoint_takes_posts_only(client: WebClient) -> None:
    assert client.get("/oauth/token").status_code == 405


def test_last_use_is_recorded_at_most_once_a_minute(client: WebClient, worker: NewSecret) -> None:
    request_token(client, grant(worker))
    first = Credential.objects.get(pk=worker.credential.pk)
    assert first.last_used_address == "127.0.0.1"
    assert first.last_used_at is not None
    request_token(client, grant(worker))
    assert Credential.objects.get(pk=worker.credential.pk).last_used_at == first.last_used_at
    Credential.objects.filter(pk=worker.credential.pk).update(last_used_at=first.last_used_at - timedelta(minutes=2))
    request_token(client, grant(worker))
    last_used = Credential.objects.get(pk=worker.credential.pk).last_used_at
    assert last_used is not None
    assert last_used >= first.last_used_at
    secret = CredentialSecret.objects.get(pk=worker.secret_row.pk)
    assert secret.last_used_at is not None
    assert secret.last_used_at < last_used, "updates are throttled per row"


def test_both_secrets_work_during_a_rotation(client: WebClient, alice: Person, worker: NewSecret) -> None:
    second = services.add_secret(actor=alice.actor, credential_id=worker.credential.pk)
    assert [request_token(client, grant(secret)).status_code for secret in (worker, second)] == [200, 200]
    services.revoke_secret(actor=alice.actor, credential_id=worker.credential.pk, secret_id=worker.secret_row.pk)
    assert [request_token(client, grant(secret)).status_code for secret in (worker, second)] == [401, 200]


# --- REST API tokens --------------------------------------------------------------------------------------------------


def test_an_api_token_acts_with_the_credentials_scopes(alice: Person, bearer: Any) -> None:
    body = bearer(alice, "clusters:read", "members:read").get("/api/v1/me").json()
    assert body["kind"] == "credential"
    assert body["organization_id"] == str(alice.organization.pk)
    assert body["permissions"] == ["clusters:read", "members:read"]


def test_a_revoked_credentials_token_is_refused_at_once(alice: Person, bearer: Any) -> None:
    client = bearer(alice, "members:read")
    assert client.get("/api/v1/members").status_code == 200
    credential = Credential.objects.latest("created_at")
    services.update_credential(actor=alice.actor, credential_id=credential.pk, is_disabled=True)
    response = client.get("/api/v1/members")
    assert response.status_code == 401
    assert response["WWW-Authenticate"] == 'Bearer realm="Flowplane"'
    services.update_credential(actor=alice.actor, credential_id=credential.pk, is_disabled=False)
    assert client.get("/api/v1/members").status_code == 200


def test_revoking_a_secret_invalidates_its_tokens(alice: Person, bearer: Any) -> None:
    client = bearer(alice, "members:read")
    secret = CredentialSecret.objects.latest("created_at")
    services.add_secret(actor=alice.actor, credential_id=secret.credential_id)
    services.revoke_secret(actor=alice.actor, credential_id=secret.credential_id, secret_id=secret.pk)
    assert client.get("/api/v1/members").status_code == 401


def test_engine_token_is_rejected_by_the_api(client: WebClient, worker: NewSecret) -> None:
    token = request_token(client, grant(worker)).json()["access_token"]
    with pytest.raises(InvalidToken, match="for another audience"):
        tokens.load_credential_actor(*tokens.verified_claims(token))


def forged(claims: dict[str, Any], header: dict[str, Any], key: RSAKey) -> str:
    return str(jwt.encode(header, claims, key, algorithms=["RS256"]))


def test_a_token_does_not_outlive_its_credential(client: WebClient, worker: NewSecret) -> None:
    Credential.objects.filter(pk=worker.credential.pk).update(expires_at=timezone.now() + timedelta(minutes=5))
    response = request_token(client, grant(worker)).json()
    assert 290 <= response["expires_in"] <= 300
    claims = json.loads(base64.urlsafe_b64decode(response["access_token"].split(".")[1] + "=="))
    assert claims["exp"] - claims["iat"] == response["expires_in"]


def test_forged_expired_and_foreign_tokens_are_refused(alice: Person, settings: Any, anonymous: RestClient) -> None:
    new = make_credential(alice)
    with web_role():
        issued = tokens.issue_token(
            client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address=""
        )
    claims = claims_of(issued.access_token)
    key = SigningKey.objects.latest("activates_at")
    own_key = tokens.keys.private_key(key.kid)
    foreign = RSAKey.generate_key(2048)
    head, body, signature = issued.access_token.split(".")
    unsigned = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=")
    bad = [
        "",
        "x",
        "a.b.c",
        f"{head}.{body}.{signature[:-4]}AAAA",
        f"{unsigned}.{body}.",
        forged(claims, {"alg": "RS256", "kid": key.kid}, foreign),
        forged(claims, {"alg": "RS256", "kid": "unknown"}, own_key),
        forged(claims, {"alg": "RS256"}, own_key),
        forged({**claims, "exp": 1}, {"alg": "RS256", "kid": key.kid}, own_key),
        forged({**claims, "iss": "https://elsewhere"}, {"alg": "RS256", "kid": key.kid}, own_key),
        forged({**claims, "aud": ["elsewhere"]}, {"alg": "RS256", "kid": key.kid}, own_key),
        forged({**claims, "aud": f"{settings.API_AUDIENCE}.elsewhere"}, {"alg": "RS256", "kid": key.kid}, own_key),
        forged({k: v for k, v in claims.items() if k != "exp"}, {"alg": "RS256", "kid": key.kid}, own_key),
        forged({**claims, "sid": str(uuid4())}, {"alg": "RS256", "kid": key.kid}, own_key),
    ]
    bad += [
        forged({**claims, name: value}, {"alg": "RS256", "kid": key.kid}, own_key)
        for name in ("org", "sid", "scope", "client_id")
        for value in ("x\0", ["a"], 5, 1.5, {"a": 1})
        if (name, value) != ("scope", "x\0")  # a valid string that matches no scope
    ]
    critical = base64.urlsafe_b64encode(b'{"alg":"RS256","crit":5}').decode().rstrip("=")
    bad.append(f"{critical}.{body}.AAAA")
    for token in bad:
        response = anonymous.get("/api/v1/me", headers={"Authorization": f"Bearer {token}"})
        assert response.status_code == 401, token
    plain = forged({**claims, "aud": settings.API_AUDIENCE}, {"alg": "RS256", "kid": key.kid}, own_key)
    for token in (issued.access_token, plain):
        assert anonymous.get("/api/v1/me", headers={"Authorization": f"Bearer {token}"}).status_code == 200


@pytest.mark.parametrize("hours", [-1, 1])
def test_tokens_use_database_time_despite_host_clock_skew(
    alice: Person, anonymous: RestClient, monkeypatch: pytest.MonkeyPatch, hours: int
) -> None:
    new = make_credential(alice)
    real_time, skewed = time.time, timezone.now() + timedelta(hours=hours)
    monkeypatch.setattr(time, "time", lambda: real_time() + 3600 * hours)
    monkeypatch.setattr(timezone, "now", lambda: skewed)
    with web_role():
        issued = tokens.issue_token(
            client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address=""
        )
    assert abs(claims_of(issued.access_token)["iat"] - real_time()) < 60
    response = anonymous.get("/api/v1/me", headers={"Authorization": f"Bearer {issued.access_token}"})
    assert response.status_code == 200, response.content
    claims, kid = claims_of(issued.access_token), SigningKey.objects.latest("activates_at").kid
    for seconds, status in ((0, 401), (1800, 200)):
        token = forged(
            {**claims, "exp": claims["iat"] + seconds}, {"alg": "RS256", "kid": kid}, tokens.keys.private_key(kid)
        )
        assert anonymous.get("/api/v1/me", headers={"Authorization": f"Bearer {token}"}).status_code == status


def test_a_token_that_does_not_name_its_organization_is_looked_up_by_its_client(
    alice: Person, anonymous: RestClient
) -> None:
    new = make_credential(alice)
    with web_role():
        issued = tokens.issue_token(
            client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address=""
        )
    key = SigningKey.objects.latest("activates_at")
    claims = claims_of(issued.access_token)
    assert claims.pop("org") == str(alice.organization.pk)
    older = forged(claims, {"alg": "RS256", "kid": key.kid}, tokens.keys.private_key(key.kid))
    response = anonymous.get("/api/v1/me", headers={"Authorization": f"Bearer {older}"})
    assert response.status_code == 200, response.content
    other = forged({**claims, "org": str(uuid4())}, {"alg": "RS256", "kid": key.kid}, tokens.keys.private_key(key.kid))
    response = anonymous.get("/api/v1/me", headers={"Authorization": f"Bearer {other}"})
    assert response.status_code == 401, response.content


def test_api_requires_authentication(anonymous: RestClient) -> None:
    response = anonymous.get("/api/v1/me")
    assert response.status_code == 401
    assert response["Content-Type"] == "application/problem+json"


# --- Keys -------------------------------------------------------------------------------------------------------------


def test_jwks_contains_no_private_key_material(client: WebClient) -> None:
    response = client.get("/.well-known/jwks.json")
    assert response["Cache-Control"] == "public, max-age=60"
    keys = response.json()["keys"]
    assert keys
    for key in keys:
        assert set(key) == {"kty", "kid", "use", "alg", "n", "e"}
        assert (key["kty"], key["use"], key["alg"]) == ("RSA", "sig", "RS256")


def test_private_key_is_encrypted_and_any_master_key_decrypts_it(settings: Any) -> None:
    key = SigningKey.objects.latest("activates_at")
    assert b'"d"' not in bytes(key.private_sealed)
    settings.MASTER_KEYS = (Fernet.generate_key().decode(), *settings.MASTER_KEYS)
    tokens.keys.private_key.cache_clear()
    assert tokens.keys.private_key(key.kid).as_dict(private=True)["kid"] == key.kid


def test_ensure_signing_key_is_idempotent() -> None:
    before = SigningKey.objects.count()
    tokens.ensure_signing_key()
    assert SigningKey.objects.count() == before


def test_host_clock_skew_creates_no_extra_key(monkeypatch: pytest.MonkeyPatch) -> None:
    SigningKey.objects.all().delete()
    ahead = timezone.now() + timedelta(hours=1)
    monkeypatch.setattr(timezone, "now", lambda: ahead)
    for _ in range(2):
        tokens.ensure_signing_key()
    assert SigningKey.objects.count() == 1


def test_rotation_without_a_key_creates_an_active_one(client: WebClient, worker: NewSecret) -> None:
    SigningKey.objects.all().delete()
    tokens.rotate_signing_key()
    assert request_token(client, grant(worker)).status_code == 200


def test_oldest_key_signs_if_the_database_clock_is_before_all_keys(client: WebClient, worker: NewSecret) -> None:
    first = SigningKey.objects.get(kid=signer_of(client, worker))
    second = tokens.rotate_signing_key()
    for hours, key in enumerate((first, second), start=1):
        SigningKey.objects.filter(pk=key.pk).update(activates_at=timezone.now() + timedelta(hours=hours))
    assert signer_of(client, worker) == first.kid
    assert SigningKey.objects.count() == 2


def test_a_new_key_is_published_at_once_and_signs_later(client: WebClient, worker: NewSecret) -> None:
    old = SigningKey.objects.filter(activates_at__lte=timezone.now(), retires_at=None).latest("activates_at")
    services.rotate_signing_key(actor=SYSTEM)
    new = SigningKey.objects.latest("activates_at")
    assert {old.kid, new.kid} <= {key["kid"] for key in tokens.public_jwks()["keys"]}
    assert signer_of(client, worker) == old.kid
    assert AuditEvent.objects.filter(action="signing_key.rotated", target_id=new.kid).exists()

    SigningKey.objects.filter(pk=new.pk).update(activates_at=timezone.now())
    assert signer_of(client, worker) == new.kid
    assert old.kid in {key["kid"] for key in tokens.public_jwks()["keys"]}, "its tokens are still valid"


def test_a_key_retires_after_its_last_token(settings: Any) -> None:
    old = SigningKey.objects.filter(retires_at=None).latest("activates_at")
    new = tokens.rotate_signing_key()
    old.refresh_from_db()
    assert old.retires_at is not None
    assert old.retires_at > new.activates_at + timedelta(seconds=settings.TOKEN_LIFETIME_SECONDS)
    SigningKey.objects.filter(pk=old.pk).update(retires_at=timezone.now())
    assert old.kid not in {key["kid"] for key in tokens.public_jwks()["keys"]}


def test_key_revocation_unpublishes_old_keys_and_activates_the_new_one(client: WebClient, worker: NewSecret) -> None:
    old = tokens.public_jwks()["keys"]
    call_command("rotate_signing_key", withdraw=True, stdout=StringIO())
    (only,) = tokens.public_jwks()["keys"]
    assert only not in old
    token = request_token(client, grant(worker)).json()["access_token"]
    assert json.loads(base64.urlsafe_b64decode(token.partition(".")[0] + "=="))["kid"] == only["kid"]
    assert AuditEvent.objects.get(action="signing_key.rotated").changes["withdraw"] == [None, True]


def test_a_withdrawn_key_stays_unpublished_when_the_clock_jumps_back() -> None:
    new = tokens.rotate_signing_key(revoke_old=True)

    SigningKey.objects.update(retires_at=F("retires_at") + timedelta(days=365))

    assert [key["kid"] for key in tokens.public_jwks()["keys"]] == [new.kid]


def test_missing_signing_key_returns_503(client: WebClient, worker: NewSecret) -> None:
    SigningKey.objects.all().delete()
    response = request_token(client, grant(worker))
    assert (response.status_code, response.json()["error"]) == (503, "temporarily_unavailable")
    assert int(response["Retry-After"]) > 0


def signer_of(client: WebClient, worker: NewSecret) -> str:
    token = request_token(client, grant(worker)).json()["access_token"]
    header = token.split(".")[0]
    return str(json.loads(base64.urlsafe_b64decode(header + "=="))["kid"])


def test_a_token_of_a_revoked_key_is_refused_at_once(alice: Person) -> None:
    created = make_credential(alice, scopes=["clusters:read"])
    token = tokens.issue_token(
        client_id=created.credential.client_id, client_secret=created.secret, audience="", source_address=""
    ).access_token
    assert tokens.load_credential_actor(*tokens.verified_claims(token)).principal_id == str(created.credential.pk)
    SigningKey.objects.update(retires_at=timezone.now() - timedelta(seconds=1))
    with pytest.raises(InvalidToken):
        tokens.load_credential_actor(*tokens.verified_claims(token))
