"""Access token verification and key rotation."""

import base64
import hmac
import json
import logging

import pytest
from flowplane_engine.node.gateway.access import authentication
from flowplane_engine.node.gateway.access.authentication import TokenVerifier
from flowplane_engine.node.gateway.access.token_keys import InvalidKeyFile
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import ACTOR_PREFIX, Scope
from tests.node.gateway.tokens import AUDIENCE, ISSUER, Issuer, make_key


@pytest.fixture(scope="module")
def key():
    return make_key()


@pytest.fixture
def issuer(tmp_path, key):
    return Issuer(tmp_path / "certs", key)


@pytest.fixture
def verifier(issuer):
    return TokenVerifier(issuer.path, AUDIENCE)


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def refusal(verifier, token):
    """Assert that a token is refused, and return the error message."""
    with pytest.raises(Refused) as refused:
        verifier.authorize(f"Bearer {token}")
    assert refused.value.rpc_status is RpcStatus.UNAUTHENTICATED
    return refused.value.detail


def test_a_token_of_the_control_plane_is_accepted_again_and_again(verifier, issuer):
    token = issuer.token()

    for scheme in ("Bearer", "bearer", "Bearer"):
        verifier.authorize(f"{scheme} {token}")


def test_a_token_may_name_its_audience_alone_or_among_others(verifier, issuer):
    verifier.authorize(f"Bearer {issuer.token(aud=AUDIENCE)}")
    verifier.authorize(f"Bearer {issuer.token(aud=['another', AUDIENCE])}")


def test_a_token_may_be_signed_with_an_elliptic_curve(tmp_path):
    issuer = Issuer(tmp_path / "certs", make_key(algorithm="ES256"))

    TokenVerifier(issuer.path, AUDIENCE).authorize(f"Bearer {issuer.token()}")


@pytest.mark.parametrize("header", ["", "Bearer", "Bearer ", "Basic dXNlcjpwYXNz", "token"])
def test_a_missing_bearer_token_is_reported(verifier, header):
    with pytest.raises(Refused, match="needs an access token") as refused:
        verifier.authorize(header)
    assert refused.value.rpc_status is RpcStatus.UNAUTHENTICATED


def test_a_token_of_another_engine_or_an_earlier_token_version_is_refused(verifier, issuer):
    of_another_engine = issuer.token(aud=["00000000-0000-0000-0000-00000000beef/1"])
    of_another_version = issuer.token(aud=[AUDIENCE + "0"])

    assert "another engine, or was revoked" in refusal(verifier, of_another_engine)
    assert "another engine, or was revoked" in refusal(verifier, of_another_version)


def test_a_token_that_has_expired_or_never_does_is_refused(verifier, issuer):
    assert "expired" in refusal(verifier, issuer.token(lifetime=-1))
    assert "lacks a valid exp" in refusal(verifier, issuer.token(exp=None))
    assert "lacks a valid exp" in refusal(verifier, issuer.token(exp="tomorrow"))


def test_a_token_is_refused_once_it_has_expired_although_it_was_accepted(verifier, issuer, monkeypatch):
    token = issuer.token(lifetime=60)
    verifier.authorize(f"Bearer {token}")

    now = authentication.time()
    monkeypatch.setattr(authentication, "time", lambda: now + 61)

    assert "expired" in refusal(verifier, token)


def test_small_clock_skew_is_tolerated(verifier, issuer, monkeypatch):
    token = issuer.token()
    now = authentication.time()
    monkeypatch.setattr(authentication, "time", lambda: now - 300)

    verifier.authorize(f"Bearer {token}")


def test_forged_tokens_are_refused(verifier, issuer, key):
    header, claims, signature = issuer.token().split(".")
    unsigned = encode(b'{"alg":"none"}')
    # The public key, which everybody can read, taken for a secret.
    content = encode(b'{"alg":"HS256","kid":"first"}') + "." + claims
    by_secret = f"{content}.{encode(hmac.digest(key.as_pem(private=False), content.encode(), 'sha256'))}"
    forged = [
        issuer.token(key=make_key("first")),
        issuer.token(key=make_key("unknown")),
        f"{unsigned}.{claims}.",
        f"{header}.{claims}.{signature[:-8]}AAAAAAAA",
        by_secret,
        "garbage",
        "a.b.c",
        "é.é.é",
    ]

    assert {refusal(verifier, token) for token in forged} == {authentication._NOT_SIGNED}


def test_a_token_of_absurd_length_is_refused(verifier):
    assert "more than 8192 characters" in refusal(verifier, "a" * 8193)


def test_key_additions_and_revocations_apply_immediately(verifier, issuer, key):
    old = issuer.token()
    verifier.authorize(f"Bearer {old}")
    issuer.keys.append(make_key("second"))
    new = issuer.token()
    refusal(verifier, new)

    issuer.publish()
    verifier.authorize(f"Bearer {new}")
    verifier.authorize(f"Bearer {old}")

    issuer.keys.remove(key)
    issuer.publish()
    verifier.authorize(f"Bearer {new}")
    assert refusal(verifier, old) == authentication._NOT_SIGNED


def test_accepted_issuers_change_without_a_restart(verifier, issuer):
    token = issuer.token()
    verifier.authorize(f"Bearer {token}")
    assert not verifier.checks_issuers

    issuer.publish(issuers=["https://previous.example.com"])
    assert "no access tokens of that issuer" in refusal(verifier, token)
    assert "no access tokens of that issuer" in refusal(verifier, issuer.token(iss=None))
    assert verifier.checks_issuers

    issuer.publish(issuers=["https://previous.example.com", ISSUER])
    verifier.authorize(f"Bearer {token}")


def test_an_empty_list_of_issuers_accepts_none(verifier, issuer):
    issuer.publish(issuers=[])

    assert "no access tokens of that issuer" in refusal(verifier, issuer.token())


@pytest.mark.parametrize("content", [None, "", "{}", '{"keys": []}', '{"keys": [{"kty": "RSA"}]}', '{"keys": 1}'])
def test_a_damaged_key_file_leaves_the_previous_keys_valid(verifier, issuer, content, caplog):
    token = issuer.token()
    issuer.path.unlink()
    if content is not None:
        issuer.path.write_text(content)

    with caplog.at_level(logging.ERROR):
        verifier.authorize(f"Bearer {token}")
        verifier.authorize(f"Bearer {token}")
    assert [record.levelname for record in caplog.records] == ["ERROR"]

    issuer.publish()
    verifier.authorize(f"Bearer {token}")


def test_an_engine_does_not_start_without_usable_keys(issuer, tmp_path):
    with pytest.raises(InvalidKeyFile, match="nowhere cannot be read: No such file"):
        TokenVerifier(tmp_path / "nowhere", AUDIENCE)
    issuer.path.write_text(json.dumps({"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}))
    with pytest.raises(InvalidKeyFile, match="holds no RSA or EC key"):
        TokenVerifier(issuer.path, AUDIENCE)


def test_keys_without_an_audience_are_refused(issuer):
    with pytest.raises(ValueError, match="need an audience"):
        TokenVerifier(issuer.path, "")


def test_the_token_cache_is_bounded(verifier, issuer, monkeypatch):
    monkeypatch.setattr(authentication, "MAX_CACHED_TOKENS", 3)

    for number in range(5):
        verifier.authorize(f"Bearer {issuer.token(jti=str(number))}")

    assert len(verifier._grants) == 3


def test_tokens_of_earlier_audiences_open_what_they_did(issuer):
    verifier = TokenVerifier(issuer.path, AUDIENCE, ("a", "b"))

    scopes = [
        verifier.read_scopes(f"Bearer {issuer.token(aud=it, scope='x', sub='a')}") for it in (AUDIENCE, "b", "a/view")
    ]

    everything = set(Scope) - {Scope.WORK_LISTED_JOBS}
    assert scopes == [{*granted, f"{ACTOR_PREFIX}a"} for granted in (everything, everything, ["x"])]
    with pytest.raises(Refused, match="another engine"):
        verifier.authorize(f"Bearer {issuer.token(aud='c')}")
