"""The real web server, with requests as streaming clients and proxies send them."""

import http.client
import json
import os
import socket
import subprocess
import time
from contextlib import closing

import h2.connection
import h2.events
import pytest
from django.db import transaction
from django.test import Client

from config import hypercorn
from config.wsgi import MAX_BODY_BYTES
from embedded.http_client import wait_for
from embedded.setup import CHECKOUT
from embedded.supervision import HYPERCORN
from tests.conftest import set_role
from tests.factories import make_person
from tools.scratch import free_port

ORGANIZATION = "/api/v1/organizations/current"


@pytest.fixture(scope="module")
def port():
    port = free_port()

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0 or None

    command = [*HYPERCORN, "--bind", f"127.0.0.1:{port}", "config.asgi:application"]
    with subprocess.Popen(command, cwd=CHECKOUT, env={**os.environ, "FLOWPLANE_TRUSTED_PROXIES": "127.0.0.1"}) as web:
        try:
            wait_for(listens, seconds=120, what="The web server")
            yield port
        finally:
            web.kill()


@pytest.fixture(scope="module")
def headers(django_db_setup, django_db_blocker):
    """Return the headers of a signed-in owner. The session is committed, so that the server process sees it."""
    browser, token = Client(), "a" * 32
    with django_db_blocker.unblock(), transaction.atomic():
        set_role("flowplane_system")
        browser.force_login(make_person().user)
    cookie = f"sessionid={browser.cookies['sessionid'].value}; csrftoken={token}"
    return {"cookie": cookie, "x-csrftoken": token, "content-type": "application/json"}


@pytest.fixture
def connection(port):
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        yield client


@pytest.fixture
def call(connection, headers):
    def call(method, path, body=None, extra=()):
        connection.request(method, path, body, {**headers, **dict(extra)})
        return json.load(connection.getresponse())

    return call


def test_a_chunked_body_is_read(call):
    assert call("PATCH", ORGANIZATION, iter([b'{"name":', b'"Chunked"}']))["name"] == "Chunked"


def test_an_http2_stream_is_read(connection, headers):
    client = h2.connection.H2Connection()
    client.initiate_connection()
    request = {":method": "PATCH", ":scheme": "http", ":authority": "localhost", ":path": ORGANIZATION}
    client.send_headers(1, list({**request, **headers}.items()))
    client.send_data(1, b'{"name":')
    client.send_data(1, b'"Streamed"}', end_stream=True)
    connection.send(client.data_to_send())
    events = []
    while not any(isinstance(event, h2.events.StreamEnded) for event in events):
        data = connection.sock.recv(65536)
        assert data
        events += client.receive_data(data)
    body = b"".join(event.data for event in events if isinstance(event, h2.events.DataReceived))
    assert json.loads(body)["name"] == "Streamed"


def test_a_body_that_cannot_be_read_is_refused_with_the_reason(connection, call):
    assert call("PATCH", ORGANIZATION, b"x", {"content-encoding": "gzip"})["code"] == "unsupported_media_type"
    connection.putrequest("PATCH", ORGANIZATION)
    connection.endheaders()
    assert json.load(connection.getresponse())["code"] == "length_required"


def test_a_large_chunked_body_is_refused(call):
    assert call("PATCH", ORGANIZATION, iter([b" " * 1_000_001]))["code"] == "payload_too_large"


def test_an_endless_body_is_refused_before_its_end(call):
    response = call("PATCH", ORGANIZATION, b" " * (MAX_BODY_BYTES + 1), {"content-length": str(2**40)})
    assert response["code"] == "payload_too_large"


@pytest.mark.faults
def test_partial_request_has_no_effect_and_an_idle_connection_stays_open(port, headers, call):
    before = call("GET", ORGANIZATION)["name"]
    with closing(http.client.HTTPConnection("127.0.0.1", port)) as aborted:
        aborted.request("PATCH", ORGANIZATION, b'{"name":"Half"}', {**headers, "content-length": "99"})
    time.sleep(6)  # Hypercorn's own keep-alive is 5 s
    assert call("GET", ORGANIZATION)["name"] == before
    assert hypercorn.keep_alive_timeout > 600


def test_the_audit_trail_names_the_client_that_the_proxy_saw(call):
    call("PATCH", ORGANIZATION, b'{"name":"Far"}', {"X-Forwarded-For": "192.0.2.7", "X_Forwarded_For": "198.51.100.1"})
    assert call("GET", "/api/v1/audit-events")["items"][0]["source_address"] == "192.0.2.7"
