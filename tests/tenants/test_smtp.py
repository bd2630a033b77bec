"""How the replies of a real SMTP server affect mail delivery and /readyz."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from aiosmtpd.smtp import SMTP
from django.db.models.functions import Now

from tenants import mail, services
from tenants.models import OutgoingMail
from tests.conftest import WebClient
from tests.tenants.mailbox import make_overdue, queue

pytestmark = pytest.mark.django_db


class Replies(dict[str, str]):
    """The server's next reply to each command. After that it accepts."""

    async def handle_MAIL(self, _server: Any, _session: Any, envelope: Any, address: str, _options: Any) -> str:
        envelope.mail_from = address
        return self.pop("MAIL", "250 OK")

    async def handle_RCPT(self, _server: Any, _session: Any, envelope: Any, address: str, _options: Any) -> str:
        envelope.rcpt_tos.append(address)
        return self.pop("RCPT", "250 OK")

    async def handle_DATA(self, *_: Any) -> str:
        return self.pop("DATA", "250 OK")


@pytest.fixture
def replies(settings: Any) -> Iterator[Replies]:
    handler, loop = Replies(), asyncio.new_event_loop()
    server = loop.run_until_complete(
        loop.create_server(
            lambda: SMTP(handler, hostname="localhost", auth_require_tls=False, loop=loop), "127.0.0.1", 0
        )
    )
    settings.EMAIL_BACKEND = "config.connections.smtp.EmailBackend"
    settings.EMAIL_HOST, settings.EMAIL_PORT = server.sockets[0].getsockname()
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
    settings.EMAIL_HOST_USER, settings.EMAIL_HOST_PASSWORD = "flowplane", "wrong"
    assert fail_once().due_at is not None
    assert client.get("/readyz").status_code == 503
    settings.EMAIL_HOST_USER = ""
    assert mail.deliver(queue().pk)
    assert client.get("/readyz").status_code == 200


@pytest.mark.usefixtures("replies")
def test_a_server_that_is_down_fails_readiness(settings: Any, client: WebClient) -> None:
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        settings.EMAIL_PORT = closed_port.getsockname()[1]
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
        settings.EMAIL_PORT, settings.EMAIL_TIMEOUT = silent.getsockname()[1], 0.1
        assert fail_once().due_at is not None
    assert client.get("/readyz").status_code == 503
