"""Confirms the VAT IDs that lead to reverse charge. VIES is asked about a new ID, and again for each month's draft."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from billing.enums import VatIdStatus
from billing.models import BillingAccount, Invoice
from billing.models.accounts import NO_VAT_CHECK
from billing.pricing.parties import list_countries
from billing.pricing.periods import Period
from billing.pricing.tax import Party, is_in_eu
from billing.providers import vies
from billing.selectors.accounts import load_seller
from billing.services.invoicing.corrections import clean_reason
from common.errors import Conflict
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.outbound import OutboundFailed
from tenants.periodic import checkpoint

BATCH = 100
RETRY_AFTER_OUTAGE = timedelta(minutes=30)
# A new registration takes some days to reach VIES.
RETRY_AFTER_REFUSAL = timedelta(days=1)


def query_due(*, now: datetime | Now) -> QuerySet[BillingAccount]:
    """Return the accounts about which VIES has to be asked."""
    if not settings.VIES_URL:
        return BillingAccount.objects.none()
    return _select_due(load_seller(), now)


def check_due(*, now: datetime) -> int:
    """Ask about a batch, one by one as VIES limits concurrent requests. Return its size. Needs no transaction."""
    if not (url := settings.VIES_URL):
        return 0
    seller = load_seller()
    accounts = list(_select_due(seller, now).order_by(F("vat_retry_at").asc(nulls_first=True))[:BATCH])
    for account in accounts:
        checkpoint()
        # A member or an operator may act while VIES answers, and that prevails.
        unchanged = BillingAccount.objects.filter(
            pk=account.pk, vat_id=account.vat_id, vat_evidence=account.vat_evidence
        )
        try:
            is_valid, evidence = vies.check_vat_id(url, account.vat_id, requester=seller.vat_id)
        except OutboundFailed as error:
            fresh = {} if account.checked_vat_id == account.vat_id else NO_VAT_CHECK
            failure = {"vat_error": error.message, "vat_retry_at": now + RETRY_AFTER_OUTAGE}
            unchanged.update(**fresh | failure | {"checked_vat_id": account.vat_id})
        else:
            _record_answer(unchanged, is_valid, evidence | {"source": "VIES", "requester": seller.vat_id}, now)
    return len(accounts)


@transaction.atomic
def confirm_vat_id(*, actor: Actor, account_id: UUID, vat_id: str, reason: str, now: datetime) -> None:
    """Confirm the ID that an operator has checked elsewhere, for the usage until this month of next year."""
    account = BillingAccount.objects.select_for_update().get(pk=account_id)
    if not vat_id or account.vat_id != vat_id:
        raise Conflict("The organization has changed or removed its VAT ID. Open its billing account again.")
    evidence, month = {"source": "operator", "reference": clean_reason(reason)}, Period.at(now).month
    _save(account, VatIdStatus.CONFIRMED, evidence, now, vat_confirmed_through=month.replace(year=month.year + 1))
    changes = {"vat_id": (None, vat_id), "reason": (None, evidence["reference"])}
    audit.record(actor, action="operator.vat_id.confirmed", target=account, changes=changes)


@transaction.atomic
def discard_check(*, actor: Actor, account_id: UUID) -> None:
    """Make the ID unconfirmed, so that VIES is asked again. Final invoices keep their evidence."""
    account = BillingAccount.objects.get(pk=account_id)
    BillingAccount.objects.filter(pk=account_id).update(**NO_VAT_CHECK)
    changes = {"status": (account.vat_id_status, VatIdStatus.UNCONFIRMED)}
    audit.record(actor, action="operator.vat_id.check_discarded", target=account, changes=changes)


def _select_due(seller: Party, now: datetime | Now) -> QuerySet[BillingAccount]:
    if not (seller.vat_id and is_in_eu(seller.country)):
        return BillingAccount.objects.none()
    abroad = [country for country in list_countries() if is_in_eu(country) and country != seller.country]
    drafts = Invoice.objects.filter(number="", organization=OuterRef("organization"))
    is_needed = (
        Q(vat_status=VatIdStatus.UNCONFIRMED)
        | Q(Exists(drafts), vat_status=VatIdStatus.INVALID)
        | Q(Exists(drafts.filter(month__gt=OuterRef("vat_confirmed_through"))))
    )
    is_due = ~Q(checked_vat_id=F("vat_id")) | (is_needed & ~Q(vat_retry_at__gt=now))
    return BillingAccount.objects.filter(is_due, country__in=abroad).exclude(vat_id="")


@transaction.atomic
def _record_answer(rows: QuerySet[BillingAccount], is_valid: bool, evidence: dict[str, str], now: datetime) -> None:
    if (account := rows.select_for_update().first()) is None:
        return
    status = VatIdStatus.CONFIRMED if is_valid else VatIdStatus.INVALID
    if is_valid:
        _save(account, status, evidence, now, vat_confirmed_through=Period.at(now).previous.month)
    else:
        _save(account, status, evidence, now, vat_retry_at=now + RETRY_AFTER_REFUSAL)
    if status is not account.vat_id_status:
        audit.record(
            SYSTEM, action="vat_id.checked", target=account, changes={"status": (account.vat_id_status, status)}
        )


def _save(
    account: BillingAccount, status: VatIdStatus, evidence: dict[str, str], now: datetime, **more: object
) -> None:
    dated = evidence | {"checked_at": now.isoformat(timespec="seconds")}
    result = {"checked_vat_id": account.vat_id, "vat_status": status, "vat_evidence": dated}
    BillingAccount.objects.filter(pk=account.pk).update(**NO_VAT_CHECK | result | more)
