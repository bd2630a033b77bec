"""The operator site's pages for what is still owed."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, date, datetime, time
from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import admin
from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html_join

from billing.enums import InvoiceKind
from billing.models import Payment, Receivable
from billing.pricing.money import format_money
from billing.selectors.balances import query_balances
from billing.selectors.charges import is_card_refund_due
from billing.services.collecting import arrears, payments
from billing.typed_money import read_money
from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.display import link, list_of
from tenants.db_time import database_now

_BALANCES = {
    "Unpaid": Q(balance__gt=0),
    "Overdue": Q(balance__gt=0, warned_at__isnull=False),
    "Refund due": Q(balance__lt=0),
    "Settled": Q(balance=0),
}


class BankTransferForm(forms.Form):
    """Asks for a line of a bank statement."""

    amount = forms.CharField(help_text="With tax, in the invoice’s currency.")
    reference = forms.CharField(max_length=100, help_text="From the bank statement. The organization sees it.")


class WriteOffForm(forms.Form):
    """Asks why a balance is given up."""

    reason = forms.CharField(max_length=100, help_text="The organization sees it.")


class MoreTimeForm(forms.Form):
    """Asks for a new deadline."""

    day = forms.DateField(
        label="No new clusters from", help_text="At midnight UTC.", widget=forms.DateInput({"type": "date"})
    )


class BalanceFilter(admin.SimpleListFilter):
    """Finds the invoices that need an operator."""

    title = parameter_name = "status"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Return the choices."""
        return [(name, name) for name in _BALANCES]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Receivable]) -> QuerySet[Receivable]:
        """Return the chosen invoices."""
        return queryset.filter(_BALANCES.get(self.value() or "", Q()))


@admin.register(Receivable)
class ReceivableAdmin(OperatorAdmin):
    """Final invoices with their balances."""

    list_display = ("invoice", "organization", "due_on", "outstanding", "warned_at", "restricted_from")
    list_filter = (BalanceFilter,)
    list_select_related = ("organization", "invoice")
    search_fields = ("invoice__number", "organization__name")
    ordering = ("-invoice__number",)
    fields = (*list_display, "next_steps")

    def get_queryset(self, request: HttpRequest) -> QuerySet[Receivable]:
        """Leave out credit notes, which count in their invoice's balance."""
        rows: QuerySet[Receivable] = super().get_queryset(request).filter(invoice__kind=InvoiceKind.INVOICE)
        return rows.annotate(balance=Subquery(query_balances().filter(pk=OuterRef("pk")).values("balance")))

    def get_urls(self) -> list[URLPattern]:
        """Add the actions' URLs ahead of Django's catch-all object URL."""
        views = {
            "transfer": self.record_transfer,
            "transfer-back": self.record_transfer_back,
            "write-off": self.write_off,
            "more-time": self.grant_time,
        }
        return [
            path(f"<uuid:object_id>/{name}/", self.admin_site.admin_view(view), name=f"billing_receivable_{name}")
            for name, view in views.items()
        ] + super().get_urls()

    @admin.display(ordering="invoice__due_on")
    def due_on(self, row: Receivable) -> date | None:
        """Return the invoice's due date."""
        return row.invoice.due_on

    @admin.display
    def outstanding(self, row: Any) -> str:
        """Return the balance, which is negative if a refund is due."""
        return format_money(row.balance, row.invoice.currency)

    @admin.display(description="actions")
    def next_steps(self, row: Any) -> str:
        """Link to what an operator can do now."""
        actions = {"transfer": "Record a bank transfer"}
        is_refunding = is_card_refund_due(query_balances().get(pk=row.pk))
        if row.balance < 0 and not is_refunding:
            actions["transfer-back"] = "Record a transfer back"
        if row.balance and not is_refunding:
            actions["write-off"] = "Write off"
        if row.balance > 0 and row.warned_at:
            actions["more-time"] = "Grant more time"
        links = [
            link(reverse(f"admin:billing_receivable_{name}", args=[row.pk]), text) for name, text in actions.items()
        ]
        text = "Show payments (the card is being refunded)" if is_refunding else "Show payments"
        links.append(link(list_of(Payment, q=row.invoice.number), text))
        return format_html_join(" · ", "{}", zip(links, strict=True))

    def record_transfer(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Record money that has arrived, whatever the balance is."""
        advice = "Enter the amount that you received. Any amount above the balance becomes due as a refund."
        return self._confirm_transfer(request, object_id, payments.record_transfer, "Record a bank transfer", advice)

    def record_transfer_back(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Record a refund that went through a bank."""
        service, advice = payments.record_transfer_back, "Enter the amount that you refunded."
        return self._confirm_transfer(request, object_id, service, "Record a transfer back", advice)

    def _confirm_transfer(
        self, request: HttpRequest, object_id: UUID, service: Callable[..., None], title: str, advice: str
    ) -> HttpResponse:
        row: Any = get_object_or_404(self.get_queryset(request), pk=object_id)
        currency = row.invoice.currency

        def record(amount: str, reference: str) -> None:
            minor_units = read_money(amount, currency)
            service(actor=operator_of(request), invoice_id=row.pk, amount=minor_units, reference=reference)

        owed = format_money(abs(row.balance), currency)
        return self.confirm(
            request,
            row,
            record,
            title=title,
            explanation=f"{row.organization} {'is owed' if row.balance < 0 else 'owes'} {owed}. {advice}",
            success="The transfer was recorded.",
            form_class=BankTransferForm,
        )

    def write_off(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Give up a balance."""
        row = get_object_or_404(self.get_queryset(request), pk=object_id)
        return self.confirm(
            request,
            row,
            partial(payments.write_off, actor=operator_of(request), invoice_id=row.pk),
            title="Write off",
            explanation=(
                f"The balance of {self.outstanding(row)} is given up. The invoice and its tax "
                "stay as they are. If the invoice was wrong, issue a credit note instead. An organization that is "
                "suspended for its debt is still closed, unless you also lift that suspension."
            ),
            success="The balance was written off.",
            form_class=WriteOffForm,
        )

    def grant_time(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Postpone an organization's deadline."""
        row = get_object_or_404(self.get_queryset(request), pk=object_id)

        def grant(day: date) -> None:
            actor, until = operator_of(request), datetime.combine(day, time.min, UTC)
            arrears.grant_time(actor=actor, organization_id=row.organization_id, until=until, now=database_now())

        return self.confirm(
            request,
            row,
            grant,
            title="Grant more time",
            explanation=f"{row.organization} can create clusters until then, despite the invoices now overdue.",
            success="The organization has more time.",
            form_class=MoreTimeForm,
        )
