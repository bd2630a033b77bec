"""Credentials for a Kafka as people give and change them, and as they are stored. Nothing connects to these names."""

import base64
import json
import textwrap
import time
from datetime import datetime
from urllib.parse import parse_qs

import msgspec
import pytest
from aws_msk_iam_sasl_signer.MSKAuthTokenProvider import generate_auth_token_from_credentials_provider
from botocore.credentials import EnvProvider
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection
from flowplane_engine.view.destinations.kafka.tokens import sign_msk_token
from flowplane_engine.view.outbound import client_certificates
from tests.node.server.certificates import issue

CERTIFICATE, KEY, OTHER_CERTIFICATE, OTHER_KEY = (it.decode() for it in (*issue(), *issue()))
PAIR = {"client_certificate": CERTIFICATE, "client_key": KEY}
USER = {"username": "ann", "password": "hidden"}
OAUTH = {"oauth_token_url": "https://one.test/hidden", "oauth_client_id": "hidden", "oauth_client_secret": "hidden"}
AWS = {"aws_access_key_id": "hidden", "aws_secret_access_key": "hidden/+", "aws_region": "eu-west-1"}


def clean(**members):
    return KafkaConnection(**{"bootstrap_servers": "one.test"} | members).clean([])


def encrypt(form=PrivateFormat.PKCS8):
    key = serialization.load_pem_private_key(KEY.encode(), None)
    return key.private_bytes(Encoding.PEM, form, serialization.BestAvailableEncryption(" pä ".encode())).decode()


def test_pem_is_taken_as_people_paste_it():
    for key in (KEY, encrypt(), encrypt(PrivateFormat.TraditionalOpenSSL)):
        both = f"\ufeffBag Attributes\n{OTHER_CERTIFICATE}{key}subject=CN = node\n{CERTIFICATE}"
        for text in (
            json.dumps(both),
            textwrap.indent(both, "\xa0 "),
            *(both.replace("\n", it) for it in (" ", "\r\n")),
        ):
            found = clean(client_certificate=text, client_key_password=" pä ", ca_certificate=text)
            assert (found.client_certificate, found.client_key) == (CERTIFICATE + OTHER_CERTIFICATE, KEY)
            assert (found.client_key_password, "KEY--" in found.ca_certificate) == ("", False)


def test_bad_credentials_are_refused():
    for members, sentence in [
        (PAIR | {"client_key": OTHER_KEY}, "does not belong"),
        (PAIR | {"client_key": KEY[:60] + KEY[90:]}, "not readable"),
        (PAIR | {"client_key": encrypt()}, "Give its password"),
        (PAIR | {"client_key": encrypt(), "client_key_password": "wrong"}, "does not open"),
        ({"client_key": KEY}, "certificate must be PEM"),
        ({"client_certificate": CERTIFICATE}, "one key in PEM"),
        ({"sasl_mechanism": "oauthbearer"}, "OAuth needs"),
        ({"sasl_mechanism": "aws-msk-iam"}, "your own access key"),
        (OAUTH | USER, "only one"),
        (OAUTH | {"sasl_mechanism": "plain"}, "does not fit"),
        (OAUTH | {"oauth_token_url": "https://127.0.0.1"}, "token URL.*not public"),
        (OAUTH | {"oauth_token_url": "http://one.test"}, "Without TLS"),
        *((OAUTH | {"sasl_extensions": it}, "name=value") for it in ("lkc-1", "auth=a", "a=b\x01c")),
        (AWS | {"aws_region": ""}, "AWS region"),
    ]:
        with pytest.raises(ValueError, match=sentence):
            clean(**members)


def test_a_key_with_too_many_rounds_is_not_decrypted(monkeypatch):
    monkeypatch.setattr(client_certificates, "_MAX_ROUNDS", 1000)
    with pytest.raises(ValueError, match="takes too long"):
        clean(client_certificate=CERTIFICATE, client_key=encrypt(), client_key_password=" pä ")


@pytest.mark.parametrize(("days", "sentence"), [(2, "expired on 20"), (-2, "not valid before 20")])
def test_a_certificate_must_be_valid_now(monkeypatch, days, sentence):
    then = time.time() + days * 86_400
    monkeypatch.setattr(time, "time", lambda: then)
    with pytest.raises(ValueError, match=sentence):
        clean(**PAIR)


def test_the_providers_own_notations_work():
    for text in ("cluster=lkc-1,pool=a,b", "extension_cluster='lkc-1' \\\r\n  extension_pool = \"a,b\";"):
        assert clean(**OAUTH, sasl_extensions=text).read_extensions() == {"cluster": "lkc-1", "pool": "a,b"}
    hub = "shop.servicebus.windows.net"
    assert clean(**OAUTH, bootstrap_servers=f"{hub}:9093").find_scope() == f"https://{hub}/.default"


def test_credentials_are_hidden_and_follow_no_new_address():
    moves = [(it, {"bootstrap_servers": "two.test"}) for it in (OAUTH, AWS, PAIR)]
    moves.append((AWS | {"aws_session_token": "hidden"}, AWS | {"bootstrap_servers": "two.test"}))
    for members, move in [*moves, (OAUTH, {"oauth_token_url": "https://one.test/other"})]:
        stored = clean(**members)
        assert [it for it in ("hidden", "BEGIN") if it in f"{stored} {stored.describe()}"] == []
        with pytest.raises(ValueError, match="again"):
            stored.change(move)
        assert stored.change(members | move).clean([]) == clean(**members | move)


def test_new_credentials_replace_the_stored_ones():
    other_key, other_pair = AWS | {"aws_access_key_id": "new"}, {"client_key": OTHER_KEY + OTHER_CERTIFICATE}
    for stored, given, expected in [
        (USER | PAIR | {"sasl_mechanism": "scram-sha-512"}, OAUTH, OAUTH | PAIR),
        (OAUTH | {"sasl_extensions": "a=b"}, AWS, AWS),
        (AWS | {"aws_session_token": "old"}, other_key, other_key),
        (OAUTH | PAIR, {"oauth_client_id": "", "client_certificate": ""}, {}),
        (PAIR, other_pair, other_pair),
    ]:
        assert clean(**stored).change(given).clean([]) == clean(**expected)


def test_a_setting_without_later_members_is_stored_as_release_1_6_reads_it():
    assert set(msgspec.to_builtins(clean(**USER))) == {"bootstrap_servers", "sasl_mechanism", *USER}


@pytest.mark.parametrize("session", ["", "a/b+c=="])
def test_a_token_for_msk_is_that_of_the_signer_by_aws(monkeypatch, session):
    def read(token):
        address, query = base64.urlsafe_b64decode(token + "==").decode().split("?")
        return address, parse_qs(query) | {"User-Agent": "User-Agent=" in query}, "=" in token

    members = AWS | {"aws_session_token": session, "aws_region": ""}
    provider = EnvProvider({name.upper(): it for name, it in members.items()})
    expected = read(generate_auth_token_from_credentials_provider("eu-north-1", provider)[0])
    monkeypatch.setattr(time, "gmtime", lambda *_: datetime.fromisoformat(expected[1]["X-Amz-Date"][0]).timetuple())
    settings = clean(**members, bootstrap_servers="b-1-public.shop.ab1.c2.kafka.eu-north-1.amazonaws.com:9198")
    assert read(sign_msk_token(settings)) == expected
