"""Mails are queued by id, sent by a task, retried with backoff, and dropped after eight attempts."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from celery import Celery
from django.core import mail as outbox
from django.db import connection
from django.utils import timezone

from config import celery_app
from tenants import mail, services
from tenants.auth.accounts import AccountAdapter
from tenants.db_time import database_now
from tenants.models import Departure, MailKind, OutgoingMail
from tests.factories import make_invitation, make_organization, make_user
from tests.tenants.mailbox import make_overdue, queue

pytestmark = pytest.mark.django_db

UNREACHABLE = {
    "default": {"BACKEND": "django.core.mail.backends.smtp.EmailBackend", "OPTIONS": {"host": "127.0.0.1", "port": 1}}
}


def test_duplicate_tasks_send_a_mail_once() -> None:
    row = queue()
    assert [mail.deliver(row.pk) for _ in range(3)] == [True, False, False]
    assert [message.to for message in outbox.outbox] == [["somebody@example.com"]]


def test_polling_sends_a_mail_whose_task_was_lost() -> None:
    row = queue()
    assert services.send_overdue_mail() == 0, "the task queued on commit gets the first attempt"
    make_overdue(row)
    assert services.send_overdue_mail() == 1
    assert services.send_overdue_mail() == 0


def test_failed_mail_is_retried_with_backoff_until_the_attempt_limit(settings: Any) -> None:
    settings.MAILERS = UNREACHABLE
    row = queue()
    for delay in (timedelta(seconds=seconds) for seconds in (10, 40, 160, 640, 2560, 10240, 40960)):
        before = database_now()
        assert mail.deliver(row.pk) is False
        after = database_now()
        row.refresh_from_db()
        assert row.due_at is not None
        assert before + delay <= row.due_at <= after + delay
        make_overdue(row)
    assert mail.deliver(row.pk) is False
    row.refresh_from_db()
    assert (row.due_at, row.sent_at, row.attempts) == (None, None, mail.MAX_ATTEMPTS)
    assert mail.deliver(row.pk) is False


def test_failed_mail_is_sent_when_the_server_recovers(settings: Any) -> None:
    row = queue()
    working = settings.MAILERS
    settings.MAILERS = UNREACHABLE
    mail.deliver(row.pk)
    settings.MAILERS = working
    make_overdue(row)
    assert services.send_overdue_mail() == 1


def test_polling_stops_at_the_first_server_failure(settings: Any) -> None:
    settings.MAILERS = UNREACHABLE
    for _ in range(3):
        make_overdue(queue())
    assert services.send_overdue_mail() == 0
    assert sorted(OutgoingMail.objects.values_list("attempts", flat=True)) == [0, 0, 1]


def test_allauth_mail_without_a_template_is_dropped_and_logged(caplog: pytest.LogCaptureFixture) -> None:
    AccountAdapter().send_mail("account/email/login_code", "somebody@example.com", {})
    assert "mail account/email/login_code is not sent" in caplog.text
    assert not OutgoingMail.objects.exists()


# The other kinds are about a cluster: tests/provisioning/services/test_alert_mails.py.
@pytest.mark.parametrize("kind", [kind for kind in MailKind if kind not in mail.TOPIC_FINDERS])
def test_every_mail_has_a_subject_a_body_and_a_link(kind: MailKind, settings: Any) -> None:
    user = make_user(is_verified=False)
    invitation, _ = make_invitation(make_organization(name="Tom & Jerry <i>"))
    address_id = str(user.emailaddress_set.get().pk)
    subject_id = address_id if kind is MailKind.CONFIRM_ADDRESS else "password_changed"
    if kind is MailKind.DEPARTURE:
        subject_id = str(Departure.objects.create(pk=uuid4(), organization=invitation.organization).pk)
    if kind is MailKind.COMPANY_ADDRESS:
        subject_id = str(uuid4())
    row = queue(kind=kind, address=user.email, user=user, invitation=invitation, subject_id=subject_id)
    rendered = mail.render(OutgoingMail.objects.get(pk=row.pk))
    assert rendered is not None
    assert rendered.subject
    assert "\n" not in rendered.subject
    assert f"{settings.PUBLIC_URL}/" in rendered.body
    assert "&amp;" not in rendered.subject + rendered.body
    assert "{" not in rendered.body


def test_obsolete_mail_is_not_sent() -> None:
    confirmed = make_user(is_verified=True)
    revoked, _ = make_invitation(make_organization(), revoked_at=timezone.now())
    rows = [
        queue(kind=MailKind.CONFIRM_ADDRESS, user=confirmed, subject_id=str(confirmed.emailaddress_set.get().pk)),
        queue(kind=MailKind.INVITATION, invitation=revoked),
        queue(kind=MailKind.RESET_PASSWORD, user=make_user(is_active=False)),
    ]
    for row in rows:
        assert mail.deliver(row.pk) is False
        row.refresh_from_db()
        assert (row.due_at, row.sent_at) == (None, None)
    assert outbox.outbox == []


@pytest.fixture
def no_broker() -> Iterator[None]:
    """Point Celery at a missing broker, with the production retry settings."""
    nowhere = Celery("nowhere", broker="redis+socket:///nowhere/at/all.sock", set_as_current=False)
    nowhere.conf.broker_transport_options = celery_app.conf.broker_transport_options
    nowhere.set_current()
    yield
    celery_app.set_current()


@pytest.mark.usefixtures("no_broker")
def test_a_broker_that_is_down_neither_fails_nor_delays_the_request(
    django_capture_on_commit_callbacks: Any, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kombu.utils.functional.sleep", lambda _: pytest.fail("must not sleep before a retry"))
    with django_capture_on_commit_callbacks(execute=True):
        row = queue()
    assert "on_commit" in caplog.text, "the failed notification is logged"
    assert OutgoingMail.objects.get(pk=row.pk).due_at is not None


def test_the_web_process_queues_mail_but_cannot_read_the_queue() -> None:
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL ROLE NONE")
        services.queue_mail(kind=MailKind.UNKNOWN_ACCOUNT, address="somebody@example.com")
        cursor.execute("SELECT has_column_privilege('tenants_outgoingmail', 'address', 'SELECT')")
        assert cursor.fetchone() == (False,)
