"""The seller's journal: what was issued and paid in a month, over all organizations. Only operators read it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal

from django.db.models import F, Q, QuerySet, Sum

from billing.documents.journal import JournalEntry, enter_document, enter_posting
from billing.enums import InvoiceKind, PaymentMethod, TaxCategory
from billing.models import Invoice, PaymentPosting
from billing.pricing.periods import Period
from billing.pricing.tax import TaxRule
from common.errors import InvalidRequest
from tenants.paging import Page, Slice

_CURSOR = re.compile(r"(?:(?:INV|CN)-[0-9]{6,18}|PAY-(?P<posting>[0-9]{1,18}))?")


@dataclass(slots=True)
class CurrencyTotals:
    """How the buyers' debt in one currency has changed. All amounts include tax."""

    currency: str
    opening_balance: int = 0
    invoiced: int = 0
    credited: int = 0
    paid: int = 0
    allocated: int = 0
    written_off: int = 0

    @property
    def closing_balance(self) -> int:
        """The debt at the month's end, with which the next month opens."""
        return self.opening_balance + self.invoiced - self.credited - self.paid - self.allocated - self.written_off


@dataclass(slots=True)
class TaxTotals:
    """The sales of one month of usage that are taxed alike, less credit notes. Only reverse charge has a `vat_id`."""

    month: str
    tax_category: str
    country: str
    vat_id: str
    tax_percent: Decimal
    currency: str
    tax_currency: str
    net: int = 0
    tax: int = 0
    converted_tax: int = 0

    @property
    def tax_rule(self) -> TaxRule:
        """How they are taxed."""
        return TaxRule(TaxCategory(self.tax_category), self.tax_percent)


@dataclass(frozen=True, slots=True)
class Journal:
    """A month's sums."""

    month: str
    totals: list[CurrencyTotals]
    taxes: list[TaxTotals]


def sum_journal(period: Period) -> Journal:
    """Return the sums of a month's entries."""
    return Journal(str(period), _sum_currencies(period), _sum_taxes(period))


def list_entries(period: Period) -> Iterator[JournalEntry]:
    """Yield a month's documents by number, and then its payments in the order of their posting."""
    yield from map(enter_document, _query_documents(period).iterator())
    yield from map(enter_posting, _query_postings(period).iterator())


def page_entries(period: Period, page: Page) -> Slice[JournalEntry]:
    """Return a page of `list_entries`. Raises `InvalidRequest` for its cursor."""
    if (cursor := _CURSOR.fullmatch(page.cursor)) is None:
        raise InvalidRequest("This cursor is not valid. Start again without it.", field="cursor")
    documents = [] if cursor["posting"] else _query_documents(period).filter(number__gt=page.cursor)[: page.limit + 1]
    postings = _query_postings(period).filter(pk__gt=int(cursor["posting"] or 0))[: page.limit + 1]
    entries = [*map(enter_document, documents), *map(enter_posting, postings)]
    return Slice(entries[: page.limit], entries[page.limit - 1].id if len(entries) > page.limit else "")


def _query_documents(period: Period) -> QuerySet[Invoice]:
    issued = Invoice.objects.filter(issued_on__gte=period.month, issued_on__lt=period.next.month)
    return issued.select_related("credits", "replaces").order_by("number")


def _query_postings(period: Period) -> QuerySet[PaymentPosting]:
    posted = PaymentPosting.objects.filter(posted_at__gte=period.since, posted_at__lt=period.until)
    return posted.select_related("payment", "invoice").order_by("pk")


def _sum_currencies(period: Period) -> list[CurrencyTotals]:
    totals: dict[str, CurrencyTotals] = {}
    documents = Invoice.objects.filter(issued_on__lt=period.next.month).values_list("currency", "kind")
    for currency, kind, before, within in documents.annotate(
        before=Sum(F("net") + F("tax"), filter=Q(issued_on__lt=period.month), default=0),
        within=Sum(F("net") + F("tax"), filter=Q(issued_on__gte=period.month), default=0),
    ):
        row = totals.setdefault(currency, CurrencyTotals(currency))
        if kind == InvoiceKind.INVOICE:
            row.opening_balance += before
            row.invoiced += within
        else:
            row.opening_balance -= before
            row.credited += within
    postings = PaymentPosting.objects.filter(posted_at__lt=period.until).values_list(
        "invoice__currency", "payment__method"
    )
    for currency, method, before, within in postings.annotate(
        before=Sum("amount", filter=Q(posted_at__lt=period.since), default=0),
        within=Sum("amount", filter=Q(posted_at__gte=period.since), default=0),
    ):
        row = totals.setdefault(currency, CurrencyTotals(currency))
        row.opening_balance -= before
        if method == PaymentMethod.ALLOCATION:
            row.allocated += within
        elif method == PaymentMethod.WRITE_OFF:
            row.written_off += within
        else:
            row.paid += within
    return [totals[currency] for currency in sorted(totals)]


def _sum_taxes(period: Period) -> list[TaxTotals]:
    totals: dict[tuple[str | Decimal, ...], TaxTotals] = {}
    for document in _query_documents(period).iterator():
        entry = enter_document(document)
        vat_id = document.buyer["vat_id"] if document.tax_category == TaxCategory.REVERSE_CHARGE else ""
        key = (
            str(document.period),
            document.tax_category,
            document.buyer["country"],
            vat_id,
            document.tax_percent,
            document.currency,
            entry.tax_currency,
        )
        row = totals.setdefault(key, TaxTotals(*key))
        row.net += entry.net
        row.tax += entry.tax
        row.converted_tax += entry.converted_tax
    return [totals[key] for key in sorted(totals)]
