"""The operator site's pages for payments, and for the organizations that Stripe knows."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path, reverse

from billing.enums import PaymentOutcome
from billing.models import Payer, Payment
from billing.pricing.money import format_money
from billing.selectors.charges import is_followed
from billing.services.collecting import payments
from billing.typed_money import read_money
from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.display import link


class ReversalForm(forms.Form):
    """Asks what is taken off the books, and why."""

    amount = forms.CharField(
        required=False, help_text="Enter the amount without a plus or minus. Leave it empty for all that is left."
    )
    reason = forms.CharField(max_length=100, help_text="The organization sees it.")


class _AtProviderAdmin(OperatorAdmin):
    @admin.display
    def mode(self, row: Payer | Payment) -> str:
        """Return whether the row's id is about real money."""
        return {True: "Live", False: "Test", None: "Not seen at Stripe"}[row.livemode]


@admin.register(Payment)
class PaymentAdmin(_AtProviderAdmin):
    """Every payment and failed attempt. Operators add one on its invoice's page under “Receivables”."""

    list_display = ("created_at", "organization", "invoice", "method", "kind_label", "outcome", "value", "reference")
    list_filter = ("method", "outcome", "dispute_status", "livemode")
    list_select_related = ("organization", "invoice")
    search_fields = ("organization__name", "invoice__number", "reference", "provider_id")
    ordering = ("-created_at", "id")
    fields = (*list_display, "provider_id", "account", "mode", "failure_code", "next_steps")

    def get_urls(self) -> list[URLPattern]:
        """Add the action's URL ahead of Django's catch-all object URL."""
        view = self.admin_site.admin_view(self.reverse_payment)
        return [path("<uuid:object_id>/reverse/", view, name="billing_payment_reverse"), *super().get_urls()]

    @admin.display(description="kind")
    def kind_label(self, row: Payment) -> str:
        """Return the kind, with a dispute's status."""
        return f"{row.kind.capitalize()} {row.dispute_status}".strip()

    @admin.display(description="actions")
    def next_steps(self, row: Payment) -> str:
        """Link to the reversal, or say why there is none."""
        if row.outcome == PaymentOutcome.FAILED:
            return "None. This amount does not count."
        if is_followed(row, Payer.objects.for_organization(row.organization_id).first()):
            return "Make refunds and answer disputes at Stripe. Flowplane records them."
        return link(reverse("admin:billing_payment_reverse", args=[row.pk]), "Reverse payment")

    def reverse_payment(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Correct the books."""
        row = get_object_or_404(self.get_queryset(request), pk=object_id)

        def record(amount: str, reason: str) -> None:
            minor_units = read_money(amount, row.invoice.currency) if amount else None
            payments.reverse_payment(actor=operator_of(request), payment_id=row.pk, amount=minor_units, reason=reason)

        return self.confirm(
            request,
            row,
            record,
            title="Reverse payment",
            explanation="The amount no longer counts for its invoice. Use this for a mistake, or money that went back.",
            success="The payment was reversed.",
            form_class=ReversalForm,
        )

    @admin.display(description="amount")
    def value(self, row: Payment) -> str:
        """Return the amount, which is negative for a refund."""
        return format_money(row.amount, row.invoice.currency)


@admin.register(Payer)
class PayerAdmin(_AtProviderAdmin):
    """Deleting a row makes Flowplane look for the customer again when a member next enters a card."""

    list_display = ("organization", "customer_id", "card_label", "due_at", "last_error")
    fields = (*list_display, "account", "mode", "card_status")
    list_filter = (("last_error", admin.EmptyFieldListFilter),)
    list_select_related = ("organization",)
    search_fields = ("organization__name", "customer_id")
    ordering = ("organization__name", "id")
    may_delete = True

    @admin.display
    def card_status(self, row: Payer) -> str:
        """Return whether the card can be charged."""
        if not row.card_id or row.is_elsewhere:
            return "No card in this account"
        return "Declined, and not tried again" if row.is_card_refused else "In use"
