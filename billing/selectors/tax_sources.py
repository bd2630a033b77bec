"""Tells operators ahead which of the running month's drafts will wait for them, because a source is not set."""

from __future__ import annotations

from datetime import datetime

from django.conf import settings
from django.db.models import F, Q
from django.db.models.functions import Left

from billing.enums import TaxCategory
from billing.models import BillingAccount
from billing.pricing.exchange import choose_tax_currency
from billing.pricing.holds import HoldReason
from billing.pricing.periods import Period
from billing.pricing.tax import Party, choose_tax_rule
from billing.selectors.accounts import load_seller, load_vat_rates
from billing.selectors.holds import find_rate


def advise_on_unset_sources() -> dict[HoldReason, str]:
    """Return what to do about each reason that nothing removes by itself."""
    advice = {}
    if not settings.VIES_URL:
        advice[HoldReason.VAT_ID_UNCONFIRMED] = (
            "Confirm each VAT ID under “Billing accounts”, or set FLOWPLANE_VIES_URL to "
            "https://ec.europa.eu/taxation_customs/vies/rest-api/check-vat-number for all processes."
        )
    if not settings.ECB_RATES_URL:
        advice[HoldReason.EXCHANGE_RATE] = (
            "Add each month’s last rate under “Exchange rates”, or set FLOWPLANE_ECB_RATES_URL to "
            "https://www.ecb.europa.eu/stats/eurofxref/eurofxref-hist-90d.xml for all processes."
        )
    return advice


def list_advice(now: datetime) -> list[str]:
    """Return the advice that the running month needs."""
    if not (advice := advise_on_unset_sources()) or not (seller := load_seller()).vat_id:
        return []
    expected = _predict_reasons(seller, Period.at(now))
    return [text for reason, text in advice.items() if reason in expected]


def _predict_reasons(seller: Party, period: Period) -> set[HoldReason]:
    is_covered = Q(checked_vat_id=F("vat_id"), vat_confirmed_through__gte=period.month)
    # The tax depends only on whether there is an ID, so few kinds of buyers remain.
    accounts = BillingAccount.objects.annotate(is_covered=is_covered)
    kinds = accounts.values_list("country", Left("vat_id", 1), "currency", "is_covered").distinct()
    rates, reasons, taxed_in = load_vat_rates(period), set(), set()
    # The first is an organization without an account.
    for country, vat_id, currency, is_confirmed in [("", "", settings.BILLING_CURRENCY, False), *kinds]:
        rule = choose_tax_rule(seller, Party(name="", country=country, vat_id=vat_id), rates)
        if rule.percent:
            taxed_in.add((currency, choose_tax_currency(seller.country, country, currency, period)))
        elif rule.category is TaxCategory.REVERSE_CHARGE and not is_confirmed:
            reasons.add(HoldReason.VAT_ID_UNCONFIRMED)
    if any(national and not find_rate(currency, national, period) for currency, national in taxed_in):
        reasons.add(HoldReason.EXCHANGE_RATE)
    return reasons
