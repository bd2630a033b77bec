"""Billing's routes under /api/v1/billing/."""

from __future__ import annotations

from django.urls import URLPattern, path

from billing.api import accounts, budgets, downloads, invoices, payments, prices, status, usage

urlpatterns: list[URLPattern] = [
    path("usage", usage.UsageView.as_view()),
    path("invoices", invoices.InvoicesView.as_view()),
    path("invoices/<uuid:invoice_id>", invoices.InvoiceView.as_view()),
    path("payments", payments.PaymentsView.as_view()),
    path("budget", budgets.BudgetView.as_view()),
    path("budget/arm", budgets.ArmBudgetView.as_view()),
    path("budget/disarm", budgets.DisarmBudgetView.as_view()),
    path("payment-method", payments.PaymentMethodView.as_view()),
    path("pay", payments.PayView.as_view()),
    path("coupons", prices.CouponsView.as_view()),
    path("account", accounts.AccountView.as_view()),
    path("invoices/<uuid:invoice_id>/pdf", downloads.InvoicePdfView.as_view()),
    path("invoices/<uuid:invoice_id>/xml", downloads.InvoiceXmlView.as_view()),
    path("usage/export.csv", downloads.UsageCsvView.as_view()),
    path("usage/focus.csv", downloads.UsageFocusView.as_view()),
    path("status", status.StatusView.as_view()),
    path("prices", prices.PricesView.as_view()),
]
