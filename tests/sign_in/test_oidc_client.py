"""The OpenID Connect client with providers that differ from the real one of the other tests."""

from __future__ import annotations

import json
import time
from base64 import b64encode

import jwt
import pytest

from tenants.auth import oidc_provider
from tenants.federation.oidc_client import InvalidIdToken
from tenants.outbound import Response

ISSUER = "https://127.0.0.1"
SECRET = "a+b/c="


@pytest.fixture
def use_provider(configure, monkeypatch):
    def apply(*, methods, expected_secret, token_header=None):
        claims = {"iss": ISSUER, "aud": "flowplane", "sub": "ada", "exp": time.time() + 600}
        metadata = {
            "issuer": ISSUER,
            "authorization_endpoint": f"{ISSUER}/authorize",
            "token_endpoint": f"{ISSUER}/token",
            "token_endpoint_auth_methods_supported": methods,
        }
        expected = b64encode(f"flowplane:{expected_secret}".encode()).decode()

        def send(_transport, method, url, *, headers, body=None):
            if method == "GET":
                return Response(200, {}, json.dumps(metadata).encode())
            if headers.get("Authorization") != f"Basic {expected}":
                return Response(401, {}, b'{"error": "invalid_client"}')
            token = jwt.encode(claims, jwt.Key.load("k" * 32, "HS256"), headers=token_header)
            return Response(200, {}, json.dumps({"id_token": token, "access_token": "a"}).encode())

        configure(OIDC_ISSUER=ISSUER, OIDC_CLIENT_ID="flowplane", OIDC_CLIENT_SECRET=SECRET)
        monkeypatch.setattr(oidc_provider, "_discoveries", {})
        monkeypatch.setattr(oidc_provider._OperatorTransport, "send", send)
        return claims

    return apply


def test_a_provider_with_only_basic_authentication_gets_the_secret_unencoded(use_provider):
    claims = use_provider(methods=["client_secret_basic"], expected_secret=SECRET)
    assert oidc_provider.fetch_claims("code", "verifier") == claims


def test_an_id_token_may_have_certificates_in_its_header(use_provider):
    claims = use_provider(methods=[], expected_secret="a%2Bb%2Fc%3D", token_header={"x5c": ["A" * 2000] * 3})
    assert oidc_provider.fetch_claims("code", "verifier") == claims


def test_an_id_token_without_the_requested_nonce_is_rejected(use_provider):
    claims = use_provider(methods=[], expected_secret=SECRET)
    with pytest.raises(InvalidIdToken, match="nonce"):
        oidc_provider.make_client().check_claims(claims, nonce="requested", leeway_seconds=0)
