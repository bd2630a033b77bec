"""How the replies of a real SMTP server affect mail delivery and /readyz."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.parse import parse_qsl

import pytest
from aiosmtpd.smtp import SMTP, AuthResult
from django.core.exceptions import ImproperlyConfigured
from django.db.models.functions import Now

from config.connections.mail import read_mail_url
from config.connections.mail_tokens import forget_token
from tenants import mail, services
from tenants.models import OutgoingMail
from tests.conftest import WebClient
from tests.periodic_jobs import report_working_jobs
from tests.tenants.mailbox import make_overdue, queue

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def working_jobs(system_role: None) -> None:
    """Leave it to the mails whether the installation is ready."""
    report_working_jobs()


class Replies(dict[str, str]):
    """The server's next reply to each command. After that it accepts."""

    async def handle_MAIL(self, _server: Any, _session: Any, envelope: Any, address: str, _options: Any) -> str:
        envelope.mail_from = address
        return self.pop("MAIL", "250 OK")

    async def handle_RCPT(self, _server: Any, _session: Any, envelope: Any, address: str, _options: Any) -> str:
        envelope.rcpt_tos.append(address)
        return self.pop("RCPT", "250 OK")

    async def auth_XOAUTH2(self, server, _arguments):
        login = await server.challenge_auth("")
        is_valid = login == b"user=mail@example.com\x01auth=Bearer granted\x01\x01" and not self.pop("AUTH", "")
        return AuthResult(success=is_valid, handled=False)

    async def handle_DATA(self, *_: Any) -> str:
        return self.pop("DATA", "250 OK")


def configure(settings, **options):
    settings.MAILERS["default"]["OPTIONS"].update(options)


@pytest.fixture
def replies(settings: Any) -> Iterator[Replies]:
    handler, loop = Replies(), asyncio.new_event_loop()
    server = loop.run_until_complete(
        loop.create_server(
            lambda: SMTP(handler, hostname="localhost", auth_require_tls=False, loop=loop), "127.0.0.1", 0
        )
    )
    host, port = server.sockets[0].getsockname()
    options = {"host": host, "port": port}
    settings.MAILERS = {"default": {"BACKEND": "config.connections.smtp.EmailBackend", "OPTIONS": options}}
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield handler
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    server.close()
    for task in asyncio.all_tasks(loop):
        task.cancel()
        loop.run_until_complete(asyncio.wait([task]))
    loop.close()


def fail_once(address: str = "nobody@example.com") -> OutgoingMail:
    row = queue(address=address)
    assert not mail.deliver(row.pk)
    OutgoingMail.objects.update(created_at=Now() - timedelta(hours=1))
    row.refresh_from_db()
    return row


@pytest.mark.parametrize(
    ("command", "reply", "is_retried", "status"),
    [
        ("RCPT", "550 5.1.1 User unknown in relay recipient table", False, 200),
        ("RCPT", "501 5.1.3 Bad address", False, 200),
        ("RCPT", "450 4.1.2 Domain not found", True, 200),
        ("DATA", "554 5.7.1 Looks like spam", False, 200),
        ("DATA", "554 Message rejected: Email address is not verified.", True, 503),
        ("RCPT", "451 4.3.0 Lookup failure", True, 503),
        ("DATA", "452 4.3.1 Disk full", True, 503),
        ("RCPT", "421 4.3.2 Shutting down", True, 503),
        ("RCPT", "530 5.7.0 Authentication required", True, 503),
        ("RCPT", "554 5.7.1 Relay access denied", True, 503),
        ("MAIL", "550 5.7.1 Not your domain", True, 503),
    ],
)
def test_only_a_failure_of_all_mail_fails_readiness(
    replies: Replies, client: WebClient, command: str, reply: str, is_retried: bool, status: int
) -> None:
    replies[command] = reply
    row = fail_once()
    assert (row.due_at is not None, client.get("/readyz").status_code) == (is_retried, status)


@pytest.mark.usefixtures("replies")
def test_rejected_login_fails_readiness_until_a_mail_is_sent(settings: Any, client: WebClient) -> None:
    configure(settings, username="flowplane", password="wrong")
    assert fail_once().due_at is not None
    assert client.get("/readyz").status_code == 503
    configure(settings, username="")
    assert mail.deliver(queue().pk)
    assert client.get("/readyz").status_code == 200


@pytest.mark.usefixtures("replies")
def test_a_server_that_is_down_fails_readiness(settings: Any, client: WebClient) -> None:
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        configure(settings, port=closed_port.getsockname()[1])
        assert fail_once().due_at is not None
    assert client.get("/readyz").status_code == 503


@pytest.mark.usefixtures("replies")
def test_unencodable_address_is_not_retried() -> None:
    assert fail_once(f"ada@{'ü' * 63}.example").due_at is None


def test_deferred_mail_is_retried_and_does_not_block_others(replies: Replies) -> None:
    replies["RCPT"] = "451 4.7.1 Greylisted"
    make_overdue(deferred := queue())
    make_overdue(queue())
    assert services.send_overdue_mail() == 1
    make_overdue(deferred)
    assert services.send_overdue_mail() == 1


@pytest.mark.parametrize(("command", "reply"), [("DATA", "554 No"), ("RCPT", "550 5.7.1 Account paused")])
def test_refusals_for_several_recipients_are_an_outage_that_loses_no_mail(replies, client, command, reply):
    rows = []
    for address in ("ada@example.com", "bo@example.com"):
        replies[command] = reply
        rows.append(fail_once(address))
    assert not OutgoingMail.objects.filter(due_at=None).exists()
    for row in rows:
        make_overdue(row)
    assert client.get("/readyz").status_code == 503
    assert services.send_overdue_mail() == 2


def test_refusals_with_a_success_between_them_are_no_outage(replies):
    for address in ("ada@example.com", "bo@example.com"):
        assert mail.deliver(queue().pk)
        replies["DATA"] = "554 No"
        assert fail_once(address).due_at is None


@pytest.mark.usefixtures("replies")
def test_a_silent_server_fails_readiness(settings, client):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        configure(settings, port=silent.getsockname()[1], timeout=0.1)
        assert fail_once().due_at is not None
    assert client.get("/readyz").status_code == 503


OAUTH_URL = (
    "smtp://mail%40example.com:secret@host?oauth_token_url=https://host/token&oauth_client_id=id&oauth_scope=all"
)


@pytest.fixture
def token_requests(replies, settings):
    """Configure OAuth, and return the forms that its token endpoint gets."""
    forms = []

    class Endpoint(BaseHTTPRequestHandler):
        def do_POST(self):
            forms.append(dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode())))
            is_known = forms[-1]["client_secret"] == "secret"
            self.send_response(200 if is_known else 401)
            self.end_headers()
            self.wfile.write(b'{"access_token":"granted","expires_in":3599}' if is_known else b'{"error":"no"}')

    parsed = read_mail_url(OAUTH_URL)
    with HTTPServer(("127.0.0.1", 0), Endpoint) as server:
        oauth = replace(parsed.oauth, token_url=f"http://127.0.0.1:{server.server_port}")
        configure(settings, username=parsed.user, password=parsed.password, oauth=oauth)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield forms
        server.shutdown()
        forget_token(oauth)


def test_one_oauth_token_sends_several_mails(token_requests):
    assert all(mail.deliver(queue(address=f"{name}@example.com").pk) for name in "ab")
    assert token_requests == [
        {"grant_type": "client_credentials", "client_id": "id", "client_secret": "secret", "scope": "all"}
    ]


def test_a_refused_token_is_replaced(replies, token_requests):
    replies["AUTH"] = "refused"
    assert fail_once().due_at
    assert mail.deliver(queue(address="b@example.com").pk)
    assert len(token_requests) == 2


def test_an_expired_client_secret_keeps_the_mail_and_fails_readiness(token_requests, settings, client):
    configure(settings, password="expired")
    assert fail_once().due_at
    assert client.get("/readyz").status_code == 503


def test_a_token_endpoint_needs_tls():
    with pytest.raises(ImproperlyConfigured, match="https address"):
        read_mail_url(OAUTH_URL.replace("https", "http"))
