"""The demo mailbox needs no sign-in and exists only in the demo."""

from __future__ import annotations

from pathlib import Path

import pytest
from django.core.mail import EmailMessage
from django.core.mail.backends import filebased
from django.urls import reverse
from pytest_django.fixtures import Settings

from tests.conftest import WebClient

MAILBOX = "/mailbox"


@pytest.fixture
def folder(tmp_path: Path, settings: Settings) -> Path:
    """Configure an empty mailbox."""
    settings.MAILBOX_DIR = tmp_path
    return tmp_path


def write_mail(folder: Path, subject: str, body: str, to: str = "ada@example.com", date: str = "") -> None:
    """Have Django write a mail into the folder, as it does in the demo."""
    mailer = filebased.EmailBackend(alias="default", file_path=str(folder))
    headers = {"Date": date} if date else {}
    mailer.send_messages([EmailMessage(subject, body, "flowplane@localhost", [to], headers=headers)])


def test_without_a_mailbox_there_is_no_page_and_no_link(client: WebClient, settings: Settings) -> None:
    settings.MAILBOX_DIR = None
    assert client.get(MAILBOX).status_code == 404
    assert MAILBOX not in client.get(reverse("account_login")).content.decode()


def test_an_empty_mailbox_shows_a_hint(client: WebClient, folder: Path) -> None:
    response = client.get(MAILBOX)
    assert "No mail yet" in response.content.decode()
    assert response.headers["Cache-Control"] == "no-store"


def test_mails_are_listed_newest_first_with_links(client: WebClient, folder: Path) -> None:
    write_mail(folder, "First", "Nothing to see.", date="Mon, 23 Nov 2026 09:00:00 -0000")
    body = "Open\n\nhttp://localhost:8080/accounts/confirm-email/MQ:1x:abc/\n\nsoon."
    write_mail(folder, "Second – später", body, date="Mon, 23 Nov 2026 09:00:01 -0000")
    text = client.get(MAILBOX).content.decode()
    assert text.index("Second – später") < text.index("First")
    link = "http://localhost:8080/accounts/confirm-email/MQ:1x:abc/"
    assert f'<a href="{link}">{link}</a>' in text


def test_mails_can_be_filtered_by_recipient(client: WebClient, folder: Path) -> None:
    write_mail(folder, "For Ada", "Hello")
    write_mail(folder, "For Grace", "Hello", to="grace@example.com")
    text = client.get(MAILBOX, {"to": "Grace@example.com"}).content.decode()
    assert "For Grace" in text
    assert "For Ada" not in text


def test_mail_content_is_escaped(client: WebClient, folder: Path) -> None:
    write_mail(folder, "<script>", '<img src=x> http://localhost/"onclick=1')
    text = client.get(MAILBOX).content.decode()
    assert "<img" not in text.partition("<article")[2]
    assert "<script>" not in text.partition("<article")[2]
    assert '"onclick' not in text
