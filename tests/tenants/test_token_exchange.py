"""A credential's trust rules accept exactly the tokens that they describe."""

import json
import time

import pytest
from joserfc.jwk import ECKey, OctKey, RSAKey

from tenants import tokens
from tenants.api.token_views import EXCHANGE_GRANT
from tenants.models import AuditEvent, Credential, CredentialSecret
from tenants.tokens import issuer_keys
from tests.automation import KEY, RULE, SUBJECT, make_rule, outside_token
from tests.conftest import WebClient
from tests.factories import make_credential
from tests.provisioning.conftest import make_clusters, region
from tests.receiver import receiver

__all__ = ["receiver", "region"]

pytestmark = pytest.mark.django_db


@pytest.fixture
def credential(alice):
    tokens.ensure_signing_key()
    return make_credential(alice, scopes=["clusters:read"]).credential


def exchange(credential, token):
    fields = {"grant_type": EXCHANGE_GRANT, "client_id": credential.client_id, "subject_token": token}
    return WebClient().post("/oauth/token", fields | {"subject_token_type": "urn:ietf:params:oauth:token-type:jwt"})


def test_a_token_is_exchanged_until_its_rule_is_deleted(alice, credential, api, browser, client):
    path, owner = f"/api-credentials/{credential.pk}", api(alice)
    form = RULE | {"audience": "ours", "claims": f'sub = "{SUBJECT}"\r\n\r\nid=7', "jwks": json.dumps(RULE["jwks"])}
    assert "id=7" in browser(alice).post(f"{path}/trust-rules/new", form, follow=True).text
    assert len(owner.get(f"/api/v1{path}").json()["secrets"]) == 1
    assert owner.post(f"/api/v1{path}/secrets").status_code == 201
    token = outside_token(aud="ours", id=7) + "\n"
    fields = {"grant_type": "client_credentials", "client_id": credential.client_id, "client_secret": token}
    assert client.post("/oauth/token", fields).json()["expires_in"] == 900
    headers = {"Authorization": f"Bearer {exchange(credential, token).json()['access_token']}"}
    assert client.get("/api/v1/clusters", headers=headers).status_code == 200
    assert AuditEvent.objects.get(action="credential.token_exchanged").changes["subject"] == [None, SUBJECT]
    (rule,) = owner.get(f"/api/v1{path}/trust-rules").json()["items"]
    assert rule["last_used_at"]
    owner.delete(f"/api/v1{path}/trust-rules/{rule['id']}")
    assert client.get("/api/v1/clusters", headers=headers).status_code == 401
    assert exchange(credential, token).status_code == 400


def test_a_credential_needs_no_secret(alice, api, browser, region):
    tokens.ensure_signing_key()
    (cluster,) = make_clusters(alice.organization, 1)
    for path, body in (("/api-credentials", {"scopes": ["audit:read"]}), (f"/clusters/{cluster.pk}/credentials", {})):
        new = api(alice).post(f"/api/v1{path}", body | {"name": "job", "has_secret": False}, format="json").json()
        assert (new["client_secret"], new["secrets"]) == (None, [])
        form = body | {"name": "pod", "uses_trust_rule": "on", "_submission": "1"}
        assert browser(alice).post(path, form)["Location"].endswith("/trust-rules/new")
        assert "This form was sent twice" in browser(alice).post(path, form, follow=True).text
    assert not CredentialSecret.objects.exists()
    make_rule(alice, row := Credential.objects.get(pk=new["id"]))
    assert exchange(row, outside_token()).status_code == 200


def test_changing_a_rule_revokes_its_tokens_unless_it_only_gains_a_key(alice, credential, api, client):
    path = f"/api/v1/api-credentials/{credential.pk}/trust-rules/{make_rule(alice, credential).pk}"
    both = {"keys": [it.as_dict(private=False) for it in (KEY, ECKey.generate_key())]}
    for change, status in (({"jwks": both}, 200), ({"jwks": RULE["jwks"]}, 401), ({"claims": {"sub": "other"}}, 401)):
        headers = {"Authorization": f"Bearer {exchange(credential, outside_token()).json()['access_token']}"}
        assert client.get("/api/v1/me", headers=headers).status_code == 200
        api(alice).patch(path, change, format="json")
        assert client.get("/api/v1/me", headers=headers).status_code == status


def test_other_tokens_are_refused(alice, credential):
    make_rule(alice, credential)
    for token in (
        *(outside_token(**{name: value}) for name in ("iss", "aud", "sub", "exp") for value in ("other", None, {})),
        outside_token(exp=time.time() - 120),
        outside_token(nbf=time.time() + 3600),
        outside_token(sub=[SUBJECT]),
        outside_token(ECKey.generate_key(parameters={"kid": "first"})),
        outside_token(OctKey.generate_key(parameters={"kid": "first"}), "HS256"),
        *(
            f"{head}.{outside_token().split('.')[1]}."
            for head in ("eyJhbGciOiJub25lIn0", "eyJhbGciOltdfQ", "WyJhbGciXQ")
        ),
        "not.a.token",
    ):
        assert exchange(credential, token).json()["error"] == "invalid_request"
    assert exchange(make_credential(alice).credential, outside_token()).status_code == 400
    assert exchange(credential, outside_token()).status_code == 200


def test_unsafe_rules_are_refused(alice, credential, api, settings):
    owner = api(alice)
    for change, message in (
        ({"claims": {}}, "all of the issuer's users"),
        ({"claims": {"aud": "ours"}}, "identifies no workload"),
        ({"claims": {"sub": "repo:acorn/*"}}, "no wildcard"),
        ({"claims": {"s\0b": "x"}}, ""),
        ({"issuer": "https://token.actions.githubusercontent.com/"}, "repository_id"),
        ({"issuer": settings.API_URL}, "own tokens"),
        ({"issuer": "http://issuer.test", "jwks": None}, "https://"),
        ({"jwks": {"keys": [KEY.as_dict(private=True)]}}, "private key"),
        ({"jwks": {"keys": [{"kty": "EC"}, {"kty": "RSA", "n": "AQAB", "e": "AQAB"}]}}, "no signing key"),
    ):
        response = owner.post(f"/api/v1/api-credentials/{credential.pk}/trust-rules", RULE | change, format="json")
        assert (response.status_code, message in response.json()["detail"]) == (400, True), response.text


def test_keys_are_discovered_renewed_and_outlast_a_short_outage(alice, credential, api, receiver, monkeypatch):
    def status_at(seconds, key):
        monkeypatch.setattr(issuer_keys, "monotonic", lambda: seconds)
        return exchange(
            credential, outside_token(key, "ES256" if key is KEY else "RS256", iss=receiver.url)
        ).status_code

    path = f"/api/v1/api-credentials/{credential.pk}/trust-rules/{make_rule(alice, credential).pk}"
    api(alice).patch(path, {"issuer": f"{receiver.url}/", "jwks": None}, format="json")
    metadata = {"issuer": receiver.url, "jwks_uri": f"{receiver.url}/keys"}
    receiver.answers = {"/.well-known/openid-configuration": metadata, "/keys": RULE["jwks"]}
    later = RSAKey.generate_key(2048, {"kid": "later"})
    assert (status_at(0, KEY), status_at(1, later), status_at(60, KEY), len(receiver.requests)) == (200, 400, 200, 2)
    receiver.answers["/keys"] = {"keys": [later.as_dict(private=False)]}
    assert (status_at(61, later), status_at(62, KEY)) == (200, 400)
    receiver.answers["/keys"] = 500
    assert (status_at(1000, later), status_at(5000, later)) == (200, 503)


def test_a_rule_needs_the_right_to_a_secret(alice, bob, credential, api, bearer, region):
    (cluster,) = make_clusters(alice.organization, 1)
    worker = make_credential(alice, audience_id=cluster.pk).credential
    weak = bearer(alice, "clusters:read", "credentials:read", "credentials:write", "api_credentials:write")
    for row, start in ((credential, "api-credentials"), (worker, f"clusters/{cluster.pk}/credentials")):
        path, rule = f"/api/v1/{start}/{row.pk}", make_rule(alice, row)
        assert exchange(row, outside_token()).status_code == 200
        assert weak.post(f"{path}/secrets").status_code == 403
        assert weak.post(f"{path}/trust-rules", RULE, format="json").status_code == 403
        assert weak.patch(f"{path}/trust-rules/{rule.pk}", RULE, format="json").status_code == 403
    assert api(bob).delete(f"{path}/trust-rules/{rule.pk}").status_code == 204
    assert worker.secrets.get(pk=rule.pk).revocation_number
