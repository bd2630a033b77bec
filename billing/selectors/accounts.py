"""The parties and currencies of invoices."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from decimal import Decimal
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import QuerySet
from django.db.models.functions import Now

from billing.enums import TaxCategory
from billing.models import BillingAccount, Seller, VatRate
from billing.models.accounts import PartyDetails
from billing.pricing.holds import HoldReason, find_missing_addresses
from billing.pricing.periods import Period
from billing.pricing.tax import Party, TaxRule, choose_tax_rule
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.models import Organization
from tenants.roles import Permission

_INTERNAL_SELLER = Party("Flowplane")


@dataclass(frozen=True, slots=True)
class AccountDetail:
    """An organization's billing details, and what follows from them. The row may be unsaved."""

    row: BillingAccount
    currency: str
    next_currency: str
    tax: TaxRule
    needs_address: bool

    @property
    def due_days(self) -> int:
        """The days from an invoice's issue to its due date."""
        return settings.BILLING_DUE_DAYS if self.row.due_days is None else self.row.due_days

    @property
    def vat_id_status(self) -> str:
        """What the last check found, or "" if the tax does not depend on the VAT ID."""
        return self.row.vat_id_status if self.tax.category is TaxCategory.REVERSE_CHARGE else ""


def get_account(actor: Actor) -> AccountDetail:
    """Return the billing details of the actor's organization. Raises `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    row = find_account(actor.organization)
    period = Period.at(database_now())
    seller, buyer = load_seller(), _to_party(row)
    tax = choose_tax_rule(seller, buyer, load_vat_rates(period))
    needs_address = HoldReason.BUYER_ADDRESS in find_missing_addresses(seller, buyer, tax.category)
    return AccountDetail(row, row.currency_in(period), row.currency_in(period.next), tax, needs_address)


def find_account(organization_id: UUID) -> BillingAccount:
    """Return an organization's row, or an unsaved one with the defaults."""
    stored = BillingAccount.objects.for_organization(organization_id).first()
    return stored or BillingAccount(organization_id=organization_id, currency=settings.BILLING_CURRENCY)


def load_currencies(organization_ids: Collection[UUID], period: Period | None = None) -> dict[UUID, str]:
    """Return each organization's currency in a period, by default the running one. One query."""
    return choose_currencies(organization_ids, query_accounts(organization_ids), period)


def query_accounts(organization_ids: Collection[UUID]) -> QuerySet[BillingAccount]:
    """Return these organizations' stored accounts, each with the time as `now`."""
    return BillingAccount.objects.filter(organization_id__in=organization_ids).annotate(now=Now())


def choose_currencies(
    organization_ids: Collection[UUID], accounts: Iterable[Any], period: Period | None
) -> dict[UUID, str]:
    """Like `load_currencies`, from the rows of `query_accounts`."""
    chosen = {row.organization_id: row.currency_in(period or Period.at(row.now)) for row in accounts}
    return dict.fromkeys(organization_ids, settings.BILLING_CURRENCY) | chosen


def load_due_days(organization_ids: Collection[UUID]) -> dict[UUID, int]:
    """Return each organization's term of payment. One query."""
    agreed = BillingAccount.objects.filter(organization__in=organization_ids).values_list("organization", "due_days")
    return dict.fromkeys(organization_ids, settings.BILLING_DUE_DAYS) | {
        key: days for key, days in agreed if days is not None
    }


def load_seller() -> Party:
    """Return who issues the invoices. One query."""
    if (row := Seller.objects.first()) is None:
        return _INTERNAL_SELLER
    percent = "" if row.tax_percent is None else str(row.tax_percent)
    return _to_party(row, iban=row.iban, legal_notice=row.legal_notice, tax_percent=percent)


def load_vat_rates(period: Period) -> dict[str, Decimal]:
    """Return the rates that operators have stated for a period, by country. One query."""
    return dict(VatRate.objects.filter(month__lte=period.month).order_by("month").values_list("country", "percent"))


def load_buyers(organization_ids: Collection[UUID]) -> dict[UUID, Party]:
    """Return how invoices name each organization. Two queries."""
    names = dict(Organization.objects.filter(pk__in=organization_ids).values_list("pk", "name"))
    detailed = {
        row.organization_id: _to_party(row, names[row.organization_id], reference=row.reference)
        for row in BillingAccount.objects.filter(organization_id__in=organization_ids)
    }
    return {organization_id: Party(name) for organization_id, name in names.items()} | detailed


def _to_party(row: PartyDetails, default_name: str = "", **more: str) -> Party:
    name = row.legal_name or default_name
    return Party(name, row.street, row.postcode, row.city, row.country, row.vat_id, row.email, **more)
