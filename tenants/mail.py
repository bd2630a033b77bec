"""Renders and sends queued mails. Links are computed at send time and appear only in the mail."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum, auto
from smtplib import SMTPDataError, SMTPRecipientsRefused
from uuid import UUID

from allauth.account import app_settings as account_settings
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.account.utils import user_pk_to_url_str
from django.conf import settings
from django.core.mail import EmailMessage, mailers
from django.core.mail.backends import smtp
from django.db.models import Exists, F, Max, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils.encoding import force_bytes

from common.errors import ControlPlaneError
from tenants import tokens
from tenants.db_time import database_now
from tenants.models import Departure, MailKind, OutgoingMail
from tenants.periodic import isolating
from tenants.recovery import may_recover
from tenants.tokens.address_links import sign_address_link

log = logging.getLogger(__name__)

INVITATION_PATH = "/invitations/"

MAX_ATTEMPTS = 8
# 10 s, 40 s, 2.7 min, 11 min, 43 min, 2.8 h, 11 h: about 15 hours of retries, longer than most mail server outages.
FIRST_RETRY = timedelta(seconds=10)
RETRY_FACTOR = 4
# Lets the on-commit task run first. Polling only picks up mails that the task missed.
POLL_GRACE = timedelta(seconds=5)
# These go to thousands at once, so they have their own sender and delay no other mail. The most urgent kind is first.
BULK_KINDS = (MailKind.SERVICE_NOTICE, MailKind.PRICES_RAISED, MailKind.INVOICE_HELD, MailKind.INVOICE_ISSUED)
# An attachment takes seconds to make, and a more urgent kind waits for the end of the batch.
_BULK_BATCH = 10
# After these attempts, which take about four minutes, a mail goes without the file that could not be made.
_ATTEMPTS_WITH_FILE = 4

# Many servers reject the client only at the recipient step, when they are shutting down or require a login.
_CLIENT_REJECTED_CODES = frozenset({421, 454, 530, 534, 535, 538})
# These replies use the same codes as a rejected mailbox, so only the text distinguishes them.
_CLIENT_REJECTED_REPLY = re.compile(
    rb"relay(ing)? (access )?(denied|not permitted)|unable to relay|(sender address|client host) rejected"
    rb"|not verified|verified sender|send ?as ?denied|sender verif|sending (quota|limit)|auth\w* (is )?required"
    rb"|^\s*5\.(1\.[78]|4\.5)\b",
    re.I,
)
# RFC 3463's codes for a refusal by the mail system or by its policy, as opposed to the address or the mailbox.
_GENERAL_REFUSAL = re.compile(rb"\s*(5\.7|[45]\.3)\.\d")
# Any other permanent refusal may be about our own account, in words that we do not know.
_MAILBOX_REFUSAL = re.compile(rb"^\s*5\.[12]\.\d|no such|unknown|mailbox|recipient|not found|unroute?able", re.I)
_FIRST_PERMANENT_CODE = 500


class DeliveryResult(Enum):
    """The result of a delivery attempt."""

    SENT = auto()
    NOTHING_TO_SEND = auto()  # not due, claimed by another process, or no longer needed
    DEFERRED = auto()  # temporary failure for this recipient
    REFUSED = auto()  # permanent: RFC 5321, 4.2.1 forbids repeating the request
    SUSPECT = auto()  # like REFUSED, unless another recipient's mail meets the same fate
    SERVER_UNAVAILABLE = auto()  # also a rejected login or sender, since the next mail would fail too


# Makes a file's name, content and media type. It may raise `ControlPlaneError`.
AttachmentWriter = Callable[[], tuple[str, bytes, str]]


@dataclass(frozen=True, slots=True)
class RenderedMail:
    """A mail that is ready to send."""

    address: str
    subject: str
    body: str
    write_attachment: AttachmentWriter | None = None


@dataclass(frozen=True, slots=True)
class MailTopic:
    """What a mail of a higher layer is about: its name, the path of its page, and what else its text needs.

    With `account_of`, the text gets that organization's `status` as it is when the mail is sent.
    """

    name: str
    path: str
    details: Mapping[str, object] = field(default_factory=dict)
    write_attachment: AttachmentWriter | None = None
    account_of: UUID | None = None


# Higher layers add their kinds at startup. A function returns None if the mail is obsolete.
TOPIC_FINDERS: dict[str, Callable[[OutgoingMail], MailTopic | None]] = {}
# A function of a higher layer that learns of each attempt to send a mail of its kind, once the result is stored.
ATTEMPT_LISTENERS: dict[str, Callable[[OutgoingMail], None]] = {}
# Billing adds the function that finds an organization's account status.
STATUS_FINDERS: list[Callable[[UUID], object]] = []


def deliver(mail_id: UUID) -> bool:
    """Send a queued mail if it is due and unclaimed, and return whether it was sent. Calls the mail server.

    Delivery is at least once: a crash between sending and recording the result sends the mail twice.
    """
    return _attempt(mail_id) is DeliveryResult.SENT


def query_overdue() -> QuerySet[OutgoingMail]:
    """Return the mails whose task was lost or whose last attempt has failed, the oldest first."""
    due = OutgoingMail.objects.filter(due_at__lte=Now() - POLL_GRACE)
    return due.exclude(kind__in=BULK_KINDS).order_by("due_at")


def deliver_overdue(limit: int) -> int:
    """Send overdue mails, oldest first, and return how many were sent. Calls the mail server.

    Stops at the first server failure, so an unresponsive server costs one timeout instead of `limit`.
    """
    sent = 0
    for mail_id in list(query_overdue().values_list("pk", flat=True)[:limit]):
        with isolating(OutgoingMail(pk=mail_id)):
            result = _attempt(mail_id)
            if result is DeliveryResult.SERVER_UNAVAILABLE:
                break
            sent += result is DeliveryResult.SENT
    return sent


def query_due_bulk() -> QuerySet[OutgoingMail]:
    """Return the mails that `deliver_bulk` would send."""
    return OutgoingMail.objects.filter(due_at__lte=Now(), kind__in=BULK_KINDS)


def deliver_bulk() -> None:
    """Send mails of the `BULK_KINDS` until none is due, or the server fails. Calls the mail server."""
    due = OutgoingMail.objects.filter(due_at__lte=Now()).order_by("due_at", "subject_id").values_list("pk", flat=True)
    while batch := next(filter(None, (due.filter(kind=kind)[:_BULK_BATCH] for kind in BULK_KINDS)), None):
        for mail_id in batch:
            with isolating(OutgoingMail(pk=mail_id)) as outcome:
                if _attempt(mail_id) is DeliveryResult.SERVER_UNAVAILABLE:
                    return
            # If even its claim has failed, the mail would be in the next batch again.
            if outcome.error:
                return


def backlog() -> QuerySet[OutgoingMail]:
    """Return the unsent mails whose age indicates that delivery is broken.

    Rejected mails are excluded, because any visitor can enter an invalid address. A mail awaiting a retry is excluded
    if other mails have been sent since, and bulk mail while its queue moves.
    """
    sent_since = OutgoingMail.objects.filter(sent_at__gt=OuterRef("created_at"))
    unsent = OutgoingMail.objects.filter(due_at__isnull=False, sent_at=None, refused_at=None)
    is_moving = Exists(OutgoingMail.objects.filter(kind__in=BULK_KINDS, sent_at__gt=Now() - timedelta(minutes=1)))
    return unsent.filter(Q(attempts=0) | ~Exists(sent_since)).exclude(Q(kind__in=BULK_KINDS) & is_moving)


def render(row: OutgoingMail) -> RenderedMail | None:
    """Render a mail, or return None if it is obsolete: address confirmed, invitation revoked or account deleted."""
    if row.kind in TOPIC_FINDERS:
        topic = TOPIC_FINDERS[row.kind](row)
        link = _absolute(topic.path) if topic else None
    else:
        topic, link = None, _LINKS.get(MailKind(row.kind), _no_link)(row)
    if link is None:
        return None
    context = {
        "link": link,
        "topic": topic,
        "status": STATUS_FINDERS[0](topic.account_of) if topic and topic.account_of else None,
        "address": row.address,
        "account_address": row.user.email if row.user else "",
        "public_url": settings.PUBLIC_URL,
        "notice": _NOTICES.get(row.subject_id, "the way you sign in was changed"),
        "subject_id": row.subject_id,
        "invitation": row.invitation,
        "confirmation_days": account_settings.EMAIL_CONFIRMATION_EXPIRE_DAYS,
        "reset_days": settings.PASSWORD_RESET_TIMEOUT // 86_400,
    }
    text = render_to_string(f"tenants/mail/{row.kind}.txt", context)
    subject, _, body = text.partition("\n")
    return RenderedMail(
        row.address, subject.removeprefix("Subject: "), body.lstrip("\n"), topic.write_attachment if topic else None
    )


def _attempt(mail_id: UUID) -> DeliveryResult:
    row = _claim(mail_id)
    if row is None:
        return DeliveryResult.NOTHING_TO_SEND
    rendered = render(row)
    result = DeliveryResult.NOTHING_TO_SEND if rendered is None else _send(rendered, row)
    is_retried = result in (DeliveryResult.DEFERRED, DeliveryResult.SERVER_UNAVAILABLE)
    OutgoingMail.objects.filter(pk=mail_id, sent_at=None).update(
        due_at=F("due_at") if is_retried else None,
        sent_at=Now() if result is DeliveryResult.SENT else None,
        refused_at=Now()
        if result in (DeliveryResult.DEFERRED, DeliveryResult.REFUSED, DeliveryResult.SUSPECT)
        else None,
        suspected_at=Now() if result is DeliveryResult.SUSPECT else None,
    )
    if result is DeliveryResult.SUSPECT and _requeue_if_outage():
        return DeliveryResult.SERVER_UNAVAILABLE
    if listener := ATTEMPT_LISTENERS.get(row.kind):
        listener(row)
    return result


def _requeue_if_outage() -> bool:
    """Keep the suspect mails since the last success, if they have several recipients. Return whether they do.

    Some providers refuse an unverified sender only after the text, with the same reply as for a single unwanted mail.
    """
    suspects = OutgoingMail.objects.filter(suspected_at__isnull=False)
    if last_sent_at := OutgoingMail.objects.aggregate(last=Max("sent_at"))["last"]:
        suspects = suspects.filter(suspected_at__gt=last_sent_at)
    if suspects.values("address").distinct().count() <= 1:
        return False
    log.error("the mail server refuses every mail: check that it accepts FLOWPLANE_EMAIL_FROM as the sender")
    for row in suspects.filter(due_at=None, attempts__lt=MAX_ATTEMPTS):
        retry_at = Now() + FIRST_RETRY * RETRY_FACTOR ** (row.attempts - 1)
        suspects.filter(pk=row.pk).update(due_at=retry_at, refused_at=None)
    return True


def _claim(mail_id: UUID) -> OutgoingMail | None:
    """Claim a mail by moving its due time to the next attempt. Return None if it is not due or already claimed."""
    row = OutgoingMail.objects.select_related("user", "invitation__organization").filter(pk=mail_id).first()
    if row is None or row.due_at is None:
        return None
    is_last_attempt = row.attempts + 1 >= MAX_ATTEMPTS
    retry_at = None if is_last_attempt else database_now() + FIRST_RETRY * RETRY_FACTOR**row.attempts
    due = OutgoingMail.objects.filter(pk=mail_id, due_at__lte=Now(), attempts=row.attempts)
    return row if due.update(attempts=F("attempts") + 1, due_at=retry_at) else None


def _is_valid_in_smtp(address: str) -> bool:
    try:
        # This backend never connects. It only knows the rules, whichever one sends the mail.
        return smtp.EmailBackend(alias="rules", host="").prep_address(address).isascii()
    except ValueError:
        return False


def _send(rendered: RenderedMail, row: OutgoingMail) -> DeliveryResult:
    if not _is_valid_in_smtp(rendered.address):
        log.warning("mail %s (%s): given up, because its address is not valid in SMTP", row.pk, row.kind)
        return DeliveryResult.REFUSED
    message = EmailMessage(rendered.subject, rendered.body, settings.DEFAULT_FROM_EMAIL, [rendered.address])
    if rendered.write_attachment:
        try:
            message.attach(*rendered.write_attachment())
        except ControlPlaneError as error:
            log.warning("mail %s (%s): its file cannot be made: %s", row.pk, row.kind, error.internal or error.code)
            if row.attempts + 1 < _ATTEMPTS_WITH_FILE:
                return DeliveryResult.DEFERRED
            OutgoingMail.objects.filter(pk=row.pk).update(lacks_file=True)
            message.body = f"{rendered.body}\nThe file could not be attached. Ask the sender of this mail for it.\n"
    try:
        with mailers.default as server:  # `message.send` alone leaves the socket open after a refused login
            server.send_messages([message])
    except OSError as error:  # includes smtplib's errors
        result, code = _classify(error)
        attempt = row.attempts + 1
        # The reply's text is not logged: it contains the address.
        reason = f"{type(error).__name__} {code or ''}".strip()
        log.warning("mail %s (%s): attempt %d failed: %s", row.pk, row.kind, attempt, reason)
        if attempt >= MAX_ATTEMPTS:
            log.error("mail %s (%s): given up after %d attempts", row.pk, row.kind, attempt)
        return result
    return DeliveryResult.SENT


def _classify(error: OSError) -> tuple[DeliveryResult, int | None]:
    """Classify a failure as affecting this mail or all mail, and return the server's reply code if there is one."""
    if isinstance(error, SMTPRecipientsRefused):
        ((code, reply),) = error.recipients.values()
        if code in _CLIENT_REJECTED_CODES or _CLIENT_REJECTED_REPLY.search(reply):
            return DeliveryResult.SERVER_UNAVAILABLE, code
        if _GENERAL_REFUSAL.match(reply) or (code >= _FIRST_PERMANENT_CODE and not _MAILBOX_REFUSAL.search(reply)):
            return _classify_general(code), code
        return DeliveryResult.REFUSED if code >= _FIRST_PERMANENT_CODE else DeliveryResult.DEFERRED, code
    if isinstance(error, SMTPDataError) and error.smtp_code not in _CLIENT_REJECTED_CODES:
        is_about_client = _CLIENT_REJECTED_REPLY.search(force_bytes(error.smtp_error))
        if not is_about_client:
            return _classify_general(error.smtp_code), error.smtp_code
    return DeliveryResult.SERVER_UNAVAILABLE, getattr(error, "smtp_code", None)


def _classify_general(code: int) -> DeliveryResult:
    return DeliveryResult.SUSPECT if code >= _FIRST_PERMANENT_CODE else DeliveryResult.SERVER_UNAVAILABLE


# --- Links, derived from ids and keys ---------------------------------------------------------------------------------


def _absolute(path: str) -> str:
    return f"{settings.PUBLIC_URL}{path}"


def _no_link(row: OutgoingMail) -> str | None:
    return settings.PUBLIC_URL


def _confirmation_link(row: OutgoingMail) -> str | None:
    address = EmailAddress.objects.filter(pk=int(row.subject_id), user=row.user, verified=False).first()
    if address is None:
        return None
    return _absolute(reverse("account_confirm_email", args=[EmailConfirmationHMAC(address).key]))


def _reset_link(row: OutgoingMail) -> str | None:
    # The address may have changed hands while the mail was queued.
    if row.user is None or not row.user.is_active or not may_recover(row.user, row.address):
        return None
    key = account_settings.PASSWORD_RESET_TOKEN_GENERATOR().make_token(row.user)
    uid = user_pk_to_url_str(row.user)
    return _absolute(reverse("account_reset_password_from_key", kwargs={"uidb36": uid, "key": key}))


def _reset_page(row: OutgoingMail) -> str | None:
    return _absolute(reverse("account_reset_password"))


def _sign_up_page(row: OutgoingMail) -> str | None:
    return _absolute(reverse("account_signup"))


def _invitation_link(row: OutgoingMail) -> str | None:
    invitation = row.invitation
    if invitation is None or invitation.accepted_at or invitation.revoked_at:
        return None
    return _absolute(INVITATION_PATH + tokens.token_of(invitation))


def _company_address_link(row: OutgoingMail) -> str | None:
    page = reverse("company_address", args=[row.subject_id])
    return _absolute(f"{page}?key={sign_address_link(row.subject_id)}")


def _departure_page(row: OutgoingMail) -> str | None:
    departure = Departure.objects.filter(pk=row.subject_id, settled_at=None).first()
    return _absolute(f"/departures/{departure.pk}?organization={departure.organization_id}") if departure else None


_LINKS = {
    MailKind.CONFIRM_ADDRESS: _confirmation_link,
    MailKind.ALREADY_REGISTERED: _reset_page,
    MailKind.RESET_PASSWORD: _reset_link,
    MailKind.UNKNOWN_ACCOUNT: _sign_up_page,
    MailKind.INVITATION: _invitation_link,
    MailKind.SECURITY_NOTICE: _reset_page,
    MailKind.ADDRESS_CHANGED: _reset_page,
    MailKind.COMPANY_ADDRESS: _company_address_link,
    MailKind.DEPARTURE: _departure_page,
}

_NOTICES = {
    "email_changed": "the e-mail address of your account was changed",
    "email_deleted": "an e-mail address of your account was removed",
    "identity_linked": "company sign-in was linked to your account",
    "identity_unlinked": "an operator unlinked company sign-in from your account",
    "provider_linked": "an organization’s identity provider can now sign you in to that organization",
    "operator_token_created": "an operator token was created",
    "password_changed": "your password was changed",
    "password_reset": "your password was reset",
    "password_set": "a password was set",
    "recovery_codes_generated": "new recovery codes were generated",
    "second_factor_reset": "an operator removed your second factor",
    "totp_activated": "an authenticator app was added",
    "totp_deactivated": "the authenticator app was removed",
    "webauthn_added": "a security key or passkey was added",
    "webauthn_removed": "a security key or passkey was removed",
}
