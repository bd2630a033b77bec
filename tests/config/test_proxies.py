"""Behind a proxy every client keeps its own address, and cannot choose another."""

from ipaddress import ip_network

import pytest

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def proxies(settings):
    settings.TRUSTED_PROXIES = [ip_network("127.0.0.1"), ip_network("10.0.0.0/8")]


@pytest.mark.parametrize(
    ("peer", "forwarded_for", "expected"),
    [
        ("10.0.0.1", "192.0.2.7", "192.0.2.7"),
        ("10.0.0.1", "198.51.100.1, 192.0.2.7,10.0.0.2", "192.0.2.7"),
        ("10.0.0.1", "10.9.9.9, 10.0.0.2", "10.9.9.9"),
        ("10.0.0.1", "192.0.2.7:50123", "192.0.2.7"),
        ("10.0.0.1", "[2001:DB8::7]:443", "2001:db8::7"),
        ("10.0.0.1", "fe80::7%" + "x" * 99, "fe80::7"),
        ("10.0.0.1", "198.51.100.1, unknown", "10.0.0.1"),
        ("10.0.0.1", "", "10.0.0.1"),
        ("::ffff:10.0.0.1", "192.0.2.7", "192.0.2.7"),
        ("", "192.0.2.7", "192.0.2.7"),
        ("192.0.2.7", "198.51.100.1", "192.0.2.7"),
    ],
)
def test_client_is_the_first_untrusted_hop(client, peer, forwarded_for, expected):
    response = client.get("/healthz", REMOTE_ADDR=peer, headers={"X-Forwarded-For": forwarded_for})
    assert response.wsgi_request.META["REMOTE_ADDR"] == expected


def test_wrong_passwords_lock_out_only_their_sender(client):
    def is_locked_out(address, number):
        form = {"login": f"nobody{number}@example.com", "password": "wrong"}
        return b"Too many" in client.post("/accounts/login/", form, headers={"X-Forwarded-For": address}).content

    assert [is_locked_out("192.0.2.1", number) for number in range(11)] == [False] * 10 + [True]
    assert not is_locked_out("192.0.2.2", 11)


@pytest.mark.parametrize(("peer", "is_sent"), [("10.0.0.1", True), ("192.0.2.7", False)])
def test_hsts_is_sent_when_a_trusted_proxy_terminated_tls(client, settings, peer, is_sent):
    settings.SECURE_HSTS_SECONDS = 60
    response = client.get("/healthz", REMOTE_ADDR=peer, headers={"X-Forwarded-Proto": "https"})
    assert ("Strict-Transport-Security" in response) is is_sent


def test_unlisted_proxy_is_logged_once(client, caplog):
    for _ in range(2):
        client.get("/healthz", REMOTE_ADDR="192.0.2.7", headers={"X-Forwarded-For": "198.51.100.1"})
    assert caplog.text.count("192.0.2.7 sent X-Forwarded-For") == 1
