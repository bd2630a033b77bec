"""Billing's routes under /api/v1/billing/."""

from __future__ import annotations

from django.urls import URLPattern, path

from billing.api import accounts, invoices, payments

urlpatterns: list[URLPattern] = [
    path("invoices", invoices.InvoicesView.as_view()),
    path("invoices/<uuid:invoice_id>", invoices.InvoiceView.as_view()),
    path("payments", payments.PaymentsView.as_view()),
    path("account", accounts.AccountView.as_view()),
]
