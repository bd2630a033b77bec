"""The mails of a case. Each stage's time counts from their delivery, so an outage of the mail server stops it."""

from __future__ import annotations

from datetime import datetime, timedelta
from secrets import token_hex
from urllib.parse import urlsplit
from uuid import UUID

from django.conf import settings
from stdnum import iban

from billing.models import Invoice, ServiceRules
from billing.pricing.money import format_money
from billing.selectors.balances import query_unpaid
from billing.selectors.holds import WAITS_FOR_BUYER
from billing.selectors.recipients import list_warned
from billing.selectors.service import find_rules
from billing.selectors.uncovered import is_uncovered
from provisioning.models import CaseStage, SanctionCase
from provisioning.selectors.cases import find_step_time, is_overdue
from tenants import mail
from tenants.db_time import database_now
from tenants.models import MailKind, Membership, Organization, OutgoingMail
from tenants.models.organizations import IS_UNLIMITED
from tenants.recipients import list_addresses
from tenants.roles import Role
from tenants.services.mails import queue_mail

# Longer than the mail queue's own attempts take.
RESEND_AFTER = timedelta(days=1)
_UNDELIVERED = "The mail server has not taken the notice yet."
# A key that no mail has, so that the notice is sent again.
_UNSENT = "unsent"


def send(case: SanctionCase) -> None:
    """Queue the notice of the case's stage, in place of any earlier one. The caller saves the case."""
    # A closure finds an organization's mails by this beginning.
    case.notice_key = f"{case.organization_id} {token_hex(8)}"
    case.noticed_at = None
    kind = MailKind.UNUSED_CLUSTER if case.cluster_id else MailKind.DEBT_NOTICE
    for address in _list_recipients(case):
        queue_mail(kind=kind, address=address, subject_id=case.notice_key)


def send_all_clear(case: SanctionCase) -> None:
    """Tell a former debtor that its suspension is lifted."""
    for address in _list_recipients(case):
        queue_mail(kind=MailKind.DEBT_SETTLED, address=address, subject_id=str(case.organization_id))


def follow_delivery(case: SanctionCase, now: datetime) -> str:
    """Set `noticed_at` and return "" if the notice is delivered. Otherwise say why not, and try again."""
    if _is_mail_unread():
        case.notice_key = _UNSENT
        return "Mail goes to a folder, which no customer reads."
    latest = _list_latest_mails(case.notice_key)
    if not latest:
        send(case)
        return _UNDELIVERED if _list_recipients(case) else "The organization has no active owner or admin to notify."
    case.noticed_at = _find_delivery_time(latest)
    if case.noticed_at:
        return ""
    for row in latest:
        if not _find_final_answer(row) and row.due_at is None and row.created_at + RESEND_AFTER <= now:
            queue_mail(kind=MailKind(row.kind), address=row.address, subject_id=row.subject_id)
    return _UNDELIVERED


def register_topics() -> None:
    """Tell the mail queue how to describe a case."""
    for kind in (MailKind.DEBT_NOTICE, MailKind.UNUSED_CLUSTER):
        mail.TOPIC_FINDERS[kind] = _find_case
        mail.ATTEMPT_LISTENERS[kind] = _record_delivery
    mail.TOPIC_FINDERS[MailKind.DEBT_SETTLED] = _find_organization


def _record_delivery(attempted: OutgoingMail) -> None:
    """Start the stage's time at once. Until then, the console would count it from the present, unlike the mail."""
    if _is_mail_unread():
        return
    if delivered_at := _find_delivery_time(_list_latest_mails(attempted.subject_id)):
        SanctionCase.objects.filter(notice_key=attempted.subject_id, noticed_at=None).update(noticed_at=delivered_at)


def _is_mail_unread() -> bool:
    return bool(settings.MAILBOX_DIR) and urlsplit(settings.PUBLIC_URL).hostname not in ("localhost", "127.0.0.1")


def _list_latest_mails(notice_key: str) -> list[OutgoingMail]:
    """Return the newest mail of a notice to each of its recipients."""
    mails = OutgoingMail.objects.filter(subject_id=notice_key).order_by("created_at")
    return list({row.address: row for row in mails}.values())


def _find_delivery_time(mails: list[OutgoingMail]) -> datetime | None:
    """Return when the last recipient got or finally refused the notice, or None while one has done neither."""
    times = [time for row in mails if (time := _find_final_answer(row))]
    return max(times, default=None) if len(times) == len(mails) else None


def _find_final_answer(row: OutgoingMail) -> datetime | None:
    return row.sent_at or (row.refused_at if _is_refused_by_recipient(row) else None)


def _is_refused_by_recipient(row: OutgoingMail) -> bool:
    if row.refused_at is None or row.due_at is not None:
        return False
    if row.suspected_at is None and row.attempts < mail.MAX_ATTEMPTS:
        return True
    # A refusal by policy, or a temporary one that never ended, may be the fault of our own server.
    # It is the recipient's if other mail went out between two such refusals.
    earlier = OutgoingMail.objects.filter(subject_id=row.subject_id, address=row.address).exclude(refused_at=None)
    first_refused_at = earlier.earliest("refused_at").refused_at
    return OutgoingMail.objects.filter(sent_at__gt=first_refused_at, sent_at__lte=row.refused_at).exists()


def _list_recipients(case: SanctionCase) -> list[str]:
    managers = Membership.objects.for_organization(case.organization_id).filter(
        IS_UNLIMITED, role__in=(Role.OWNER, Role.ADMIN), user__is_active=True
    )
    payers = [] if case.cluster_id else list_warned(case.organization_id)
    addresses = [*payers, *list_addresses(managers)]
    return sorted({address.lower(): address for address in addresses}.values())


def _find_case(queued: OutgoingMail) -> mail.MailTopic | None:
    cases = SanctionCase.objects.for_organization(UUID(queued.subject_id.split()[0]))
    case = cases.filter(notice_key=queued.subject_id).first()
    if case is None or (rules := find_rules()) is None:
        return None
    if case.cluster:
        path = f"/backups?organization={case.organization_id}"
        if case.stage != CaseStage.DELETED:
            path = f"/clusters/{case.cluster_id}"
        details = {"case": case, "rules": rules, "until": find_step_time(case, rules, database_now())}
        return mail.MailTopic(case.cluster.name, path, details, account_of=case.organization_id)
    return _describe_debt(case, rules)


def _describe_debt(case: SanctionCase, rules: ServiceRules) -> mail.MailTopic | None:
    key = case.organization_id
    # The debt may have been settled since the notice was queued, and the case then ends within a minute.
    if not (rules.suspends_debtors and (is_overdue(case) or is_uncovered(key, database_now()))):
        return None
    unpaid = query_unpaid().filter(organization=key).order_by("due_on")
    details = {
        "case": case,
        "unpaid": [(row, format_money(row.balance, row.currency), _format_iban(row)) for row in unpaid],
        "drafts": Invoice.objects.for_organization(key).filter(WAITS_FOR_BUYER).order_by("month"),
    }
    return mail.MailTopic(case.organization.name, f"/payment?organization={key}", details, account_of=key)


def _format_iban(invoice: Invoice) -> str:
    return str(iban.format(invoice.seller.get("iban", "")))


def _find_organization(queued: OutgoingMail) -> mail.MailTopic | None:
    row = Organization.objects.filter(pk=queued.subject_id, suspension_reason="", closes_at=None).first()
    return mail.MailTopic(row.name, f"/clusters?organization={row.pk}", account_of=row.pk) if row else None
