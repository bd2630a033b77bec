"""The mail queue. A row is written before the task is sent, so a broker outage or a crash loses no mail."""

from __future__ import annotations

from collections.abc import Iterable

from celery import current_app
from django.db import transaction

from tenants import mail
from tenants.models import Invitation, MailKind, Membership, OutgoingMail, User
from tenants.recipients import choose_address, list_account_addresses

DELIVER = "tenants.deliver_mail"
# These are about their address, so no other can take its place.
_ADDRESS_KINDS = frozenset(
    {MailKind.CONFIRM_ADDRESS, MailKind.RESET_PASSWORD, MailKind.COMPANY_ADDRESS, MailKind.ADDRESS_CHANGED}
)


def queue_mail(
    *,
    kind: MailKind,
    address: str,
    user: User | None = None,
    invitation: Invitation | None = None,
    subject_id: str = "",
) -> None:
    """Queue a mail. Neither the row nor the task message contains its text.

    Args:
        user: the account that the mail is for. If it is unconfirmed, its company addresses replace `address`.
        subject_id: what the mail refers to besides its user or invitation: the id of a row, or a notice name.
    """
    addresses = list_account_addresses(user, address) if user and kind not in _ADDRESS_KINDS else [address]
    for chosen in addresses:
        _queue(OutgoingMail(kind=kind.value, address=chosen, user=user, invitation=invitation, subject_id=subject_id))


def queue_member_mail(*, kind: MailKind, member: Membership, subject_id: str) -> None:
    """Queue an organization's mail to one of its members."""
    if address := choose_address(member):
        _queue(OutgoingMail(kind=kind.value, address=address, user=member.user, subject_id=subject_id))


def _queue(row: OutgoingMail) -> None:
    row.save(force_insert=True)

    def notify_worker() -> None:  # no `partial`: Django names a failed hook by its `__qualname__`
        current_app.send_task(DELIVER, args=[str(row.pk)], retry=False)

    # A broker outage must not fail a sign-up. Polling picks up the row later.
    transaction.on_commit(notify_worker, robust=True)


def queue_bulk_mail(rows: Iterable[OutgoingMail]) -> None:
    """Queue mails of the `mail.BULK_KINDS`, which the clock process sends. One statement for each thousand."""
    OutgoingMail.objects.bulk_create(rows, batch_size=1000)


def send_overdue_mail(limit: int = 20) -> int:
    """Send mails whose task was lost or whose last attempt failed, and return how many were sent.

    The clock process calls this. Concurrent calls are safe because each mail is claimed. A call stops when the mail
    server does not respond, and the next call tries the next mail.
    """
    return mail.deliver_overdue(limit)
