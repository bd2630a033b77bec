"""Invoices for tests, made by the real services."""

from datetime import timedelta

from billing.enums import Meter
from billing.models import PriceBook, Seller
from billing.services.invoicing.corrections import add_adjustment
from billing.services.invoicing.drafts import write_drafts
from billing.services.invoicing.invoices import DRAFT_DELAY, issue_invoices
from billing.services.invoicing.numbers import lock_invoices
from tenants.actor import SYSTEM
from tests.billing.rows import NOVEMBER, make_count, make_price_book, make_resource, make_span

REVIEW = timedelta(hours=72)
DRAFTED_AT = NOVEMBER.until + DRAFT_DELAY
FINAL_AT = DRAFTED_AT + REVIEW
ADDRESS = {"street": "Eichenweg 7", "city": "Hamburg", "country": "DE"}


def make_usage(organization, period=NOVEMBER):
    """Give the organization two clusters in this period only, of which one was resized. Return that one."""
    orders, payments = make_resource(organization), make_resource(organization, "payments")
    resized_at = period.since + timedelta(hours=206)
    make_span(orders, period.since, resized_at)
    make_span(orders, resized_at, period.until, size="medium")
    make_span(payments, period.since, period.until)
    make_span(orders, period.since, period.until, meter=Meter.STORAGE, level=10 * 1024)
    make_count(orders, resized_at, 812_000)
    make_count(payments, resized_at, 720_000)
    return orders


def make_draft(organization, period=NOVEMBER):
    """Return a draft with five lines. The free plan gets a price book unless it has one. The period stays open."""
    if not PriceBook.objects.filter(plan="free").exists():
        make_price_book()
    make_usage(organization, period)
    now = period.until + DRAFT_DELAY
    with lock_invoices():
        (draft,) = write_drafts(organization_ids=[organization.pk], period=period, now=now, review_until=now + REVIEW)
    return draft


def make_invoice(organization, period=NOVEMBER):
    """Return a final invoice with the lines of `make_draft`, issued unchecked on the fourth of the next month."""
    invoice = make_draft(organization, period)
    with lock_invoices():
        issue_invoices(actor=SYSTEM, drafts=[invoice], now=invoice.review_until)
    return invoice


def adjust(organization, amount, reason="Outage on 3 November", now=FINAL_AT):
    """Add an operator's charge, or with a negative amount a credit."""
    return add_adjustment(actor=SYSTEM, organization_id=organization.pk, amount=amount, reason=reason, now=now)


def make_taxing_seller():
    """Create a seller who charges 19 % at home."""
    address = {"street": "Kai 1", "postcode": "20457", "city": "Hamburg", "country": "DE"}
    return Seller.objects.create(legal_name="Engines GmbH", vat_id="DE136695976", **address)
