"""Keeps a draft from becoming final while it lacks what VAT law needs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from datetime import datetime, timedelta
from functools import cache
from uuid import UUID

from django.conf import settings

from billing.enums import TaxCategory, VatIdStatus
from billing.models import BillingAccount, ExchangeRate, Invoice
from billing.models.invoices import PARTY_AND_TAX_FIELDS
from billing.pricing.exchange import ConvertedTax, choose_tax_currency
from billing.pricing.holds import HoldReason, find_missing_addresses
from billing.pricing.tax import Party
from billing.providers import is_worth_collecting
from billing.selectors.accounts import load_due_days
from billing.selectors.holds import WAITS_FOR_BUYER, find_rate
from billing.services.invoicing.drafts import set_parties_and_tax
from billing.services.invoicing.hold_mails import queue_hold_mails
from billing.services.invoicing.numbers import lock_invoices
from tenants import audit
from tenants.actor import SYSTEM

HOLD_FIELDS = ("hold_reasons", "mailed_reasons", "details_due_at")
_SAVED = (*HOLD_FIELDS, *PARTY_AND_TAX_FIELDS)


def hold_incomplete(drafts: Sequence[Invoice], *, now: datetime) -> list[Invoice]:
    """Give the drafts today's details, hold the incomplete ones, and return the others. Needs `lock_invoices`."""
    before = {draft: _read_saved(draft) for draft in drafts}
    set_parties_and_tax(drafts)
    _complete(drafts)
    held = [draft for draft in drafts if draft.hold_reasons]
    due_days = load_due_days([draft.organization_id for draft in held])
    for draft in held:
        if not is_worth_collecting(draft.total, draft.currency):
            # It would be written off as soon as it was final, so it is no debt.
            draft.details_due_at = None
        elif draft.waits_for_buyer and not draft.details_due_at:
            # Withholding details gains the time that leaving the invoice unpaid would, and no more.
            draft.details_due_at = now + timedelta(days=due_days[draft.organization_id] + settings.ARREARS_GRACE_DAYS)
    queue_hold_mails(held, now=now)
    # Each run checks all held drafts again, so only a change is written.
    changed = [draft for draft in held if _read_saved(draft) != before[draft]]
    Invoice.objects.bulk_create(changed, update_conflicts=True, unique_fields=["id"], update_fields=_SAVED)
    audit.record_each(
        SYSTEM,
        action="invoice.held",
        changes={it: {"reasons": (None, it.hold_reasons)} for it in held if not before[it]["hold_reasons"]},
    )
    return [draft for draft in drafts if not draft.hold_reasons]


def review_holds(*, organization_id: UUID, now: datetime) -> None:
    """Stop waiting for details that a buyer has given, even while no invoice run can make its drafts final."""
    waiting = Invoice.objects.for_organization(organization_id).filter(WAITS_FOR_BUYER)
    if waiting.exists():
        with lock_invoices():
            complete = hold_incomplete(list(waiting), now=now)
            waiting.filter(pk__in=[draft.pk for draft in complete]).update(hold_reasons=[])


def _read_saved(draft: Invoice) -> dict[str, object]:
    return {name: getattr(draft, name) for name in _SAVED}


def _complete(drafts: Sequence[Invoice]) -> None:
    """Copy the exchange rate and the VAT ID's evidence into the drafts, and note what each still lacks."""
    reversed_for = [draft.organization_id for draft in drafts if draft.tax_category == TaxCategory.REVERSE_CHARGE]
    accounts = {row.organization_id: row for row in BillingAccount.objects.filter(organization__in=reversed_for)}
    choose_currency, load_rate = cache(choose_tax_currency), cache(find_rate)
    for draft in drafts:
        seller, buyer, category = Party(**draft.seller), Party(**draft.buyer), TaxCategory(draft.tax_category)
        reasons = find_missing_addresses(seller, buyer, category)
        if category is TaxCategory.REVERSE_CHARGE:
            reasons += _copy_evidence(draft, accounts[draft.organization_id])
        if draft.tax and (currency := choose_currency(seller.country, buyer.country, draft.currency, draft.period)):
            reasons += _convert_tax(draft, currency, load_rate(draft.currency, currency, draft.period))
        # An invoice over nothing only records where an adjustment went.
        draft.hold_reasons = [reason.value for reason in reasons] if draft.net else []


def _copy_evidence(draft: Invoice, account: BillingAccount) -> list[HoldReason]:
    if account.checked_vat_id != draft.buyer["vat_id"]:
        return [HoldReason.VAT_ID_UNCONFIRMED]
    if account.vat_status == VatIdStatus.INVALID:
        return [HoldReason.VAT_ID_INVALID]
    if not account.vat_confirmed_through or account.vat_confirmed_through < draft.month:
        return [HoldReason.VAT_ID_UNCONFIRMED]
    draft.vat_evidence = account.vat_evidence
    return []


def _convert_tax(draft: Invoice, currency: str, rate: ExchangeRate | None) -> list[HoldReason]:
    if rate is None:
        return [HoldReason.EXCHANGE_RATE]
    converted = ConvertedTax(currency, 0, rate.base, rate.quote, rate.rate_text, rate.day.isoformat())
    draft.conversion = asdict(converted) | {"amount": converted.convert(draft.tax)}
    return []
