"""Changes to an organization's billing details and currency."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.conf import settings
from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from django.db import transaction
from django.db.models import Exists, OuterRef, Q

from billing.entitlements import plan_of
from billing.models import Adjustment, BillingAccount, Budget, Plan, PriceBook, Resource
from billing.plans import PlanTerms
from billing.pricing.parties import clean_details, drop_repeated_addresses
from billing.pricing.periods import Period
from billing.selectors.accounts import find_account
from common.errors import InvalidRequest
from tenants import audit
from tenants.actor import Actor
from tenants.models import Membership, Organization
from tenants.periodic import skip_locked
from tenants.roles import Permission
from tenants.services.organizations import lock_organization

DETAILS = ("legal_name", "street", "postcode", "city", "country", "vat_id", "email", "reference")
MAX_CC_EMAILS = 5


@transaction.atomic
def change_details(*, actor: Actor, details: Mapping[str, Any]) -> BillingAccount:
    """Change `DETAILS` or `cc_emails`. Final invoices keep theirs. Raises `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.BILLING_WRITE)
    lock_organization(actor.organization)
    account = find_account(actor.organization)
    before = {field: getattr(account, field) for field in (*DETAILS, "cc_emails")}
    after: dict[str, Any] = clean_details({field: details.get(field, before[field]) for field in DETAILS})
    after["cc_emails"] = clean_cc_emails(details.get("cc_emails", account.cc_emails))
    if changes := {field: (before[field], after[field]) for field in before if after[field] != before[field]}:
        for field in changes:
            _set_field(account, field, after[field])
        account.save(update_fields=None if account._state.adding else list(changes))
        audit.record(actor, action="billing_details.changed", target=account, changes=changes)
    return account


def store_default_currency() -> None:
    """Store the default currency for each organization without one, once it has prices. Usually one query.

    A later change of the setting would otherwise apply to their open months, which have no prices in the new currency.
    """
    currency = settings.BILLING_CURRENCY
    lacking = Organization.objects.filter(
        Exists(PriceBook.objects.filter(currency=currency, published_at__isnull=False)),
        Exists(Membership.objects.filter(organization=OuterRef("pk"))),
        ~Exists(BillingAccount.objects.filter(organization=OuterRef("pk"))),
    )
    if lacking.exists():
        with transaction.atomic():
            locked = skip_locked(lacking).values_list("pk", flat=True)
            rows = [BillingAccount(organization_id=key, currency=currency) for key in locked]
            BillingAccount.objects.bulk_create(rows, batch_size=1000, ignore_conflicts=True)


def clean_cc_emails(typed: Sequence[str]) -> list[str]:
    """Return the further addresses for invoices, each of them once. Raises `InvalidRequest`."""
    addresses = drop_repeated_addresses(address.strip() for address in typed)
    if len(addresses) > MAX_CC_EMAILS:
        raise InvalidRequest(f"Enter at most {MAX_CC_EMAILS} further addresses, or a mailing list.", field="cc_emails")
    for address in addresses:
        try:
            validate_email(address)
        except ValidationError:
            raise InvalidRequest(f"“{address[:100]}” is not an e-mail address.", field="cc_emails") from None
    return addresses


def _set_field(account: BillingAccount, field: str, value: object) -> None:
    setattr(account, field, value)
    try:
        account.clean_fields(exclude={other.name for other in account._meta.fields} - {field})
    except ValidationError as error:
        raise InvalidRequest(error.messages[0], field=field) from None


def check_currency(*, organization_id: UUID, currency: str, is_agreed: bool) -> None:
    """Raise `InvalidRequest` if this currency lacks prices or an agreement, or would switch an armed budget off."""
    if Budget.objects.filter(organization=organization_id, armed_at__isnull=False).exclude(currency=currency).exists():
        message = (
            f"The organization’s budget is armed, and would suspend nothing in {currency}. Ask the organization to "
            "disarm it, and to set it again once the new currency applies."
        )
        raise InvalidRequest(message, field="currency")
    has_prices = _require_prices(organization_id, plan_of(organization_id), currency, field="currency")
    if (
        has_prices
        and settings.BILLING_NOTICE_DAYS
        and not is_agreed
        and currency != find_account(organization_id).currency
    ):
        message = f"The prices in {currency} may be higher, and apply without notice. Ask the organization first."
        raise InvalidRequest(message, field="is_agreed")


def check_plan(*, organization_id: UUID, plan: Plan, now: datetime) -> None:
    """Raise `InvalidRequest` if the plan has prices, but none in the organization's present or coming currency."""
    account = find_account(organization_id)
    for currency in (account.currency_in(Period.at(now)), account.currency):
        _require_prices(organization_id, plan, currency, field="plan")


def _require_prices(organization_id: UUID, plan: Plan | PlanTerms, currency: str, *, field: str) -> bool:
    """Return whether the plan has any prices."""
    books = PriceBook.objects.filter(
        Q(organization=None) | Q(organization_id=organization_id), plan_id=plan.slug, published_at__isnull=False
    )
    priced_in = set(books.values_list("currency", flat=True))
    if priced_in and currency not in priced_in:
        message = f"The plan {plan.name} has no prices in {currency}, so all would be free. Publish them first."
        raise InvalidRequest(message, field=field)
    return bool(priced_in)


def end_currency(*, organization_id: UUID, now: datetime) -> dict[str, str]:
    """Return `former_currencies` for a change of currency, which must leave alone what was charged so far.

    The running month keeps its currency too, unless the organization has never had a resource or an adjustment.
    """
    lock_organization(organization_id)
    account, running = find_account(organization_id), Period.at(now)
    is_charged = any(model.objects.for_organization(organization_id).exists() for model in (Resource, Adjustment))
    last = running if is_charged else running.previous
    earlier = {month: currency for month, currency in account.former_currencies.items() if month < str(last)}
    return earlier | {str(last): account.currency_in(last)}
