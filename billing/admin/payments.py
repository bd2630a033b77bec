"""The operator site's pages for payments, and for the organizations that Stripe knows."""

from __future__ import annotations

from django.contrib import admin

from billing.models import Payer, Payment
from billing.pricing.money import format_money
from tenants.admin.base import OperatorAdmin


@admin.register(Payment)
class PaymentAdmin(OperatorAdmin):
    """Every payment and failed attempt. Operators add one on its invoice's page under “Receivables”."""

    list_display = ("created_at", "organization", "invoice", "method", "outcome", "value", "reference")
    list_filter = ("method", "outcome")
    list_select_related = ("organization", "invoice")
    search_fields = ("organization__name", "invoice__number", "reference", "provider_id")
    ordering = ("-created_at", "id")
    fields = (*list_display, "provider_id", "failure_code")

    @admin.display(description="amount")
    def value(self, row: Payment) -> str:
        """Return the amount, which is negative for a refund."""
        return format_money(row.amount, row.invoice.currency)


@admin.register(Payer)
class PayerAdmin(OperatorAdmin):
    """Deleting a row makes Flowplane look for the customer again when a member next enters a card."""

    list_display = fields = ("organization", "customer_id", "card_label", "due_at", "last_error")
    list_filter = (("last_error", admin.EmptyFieldListFilter),)
    list_select_related = ("organization",)
    search_fields = ("organization__name", "customer_id")
    ordering = ("organization__name", "id")
    may_delete = True
