"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import details, downloads, invoices, payment, prices

urlpatterns: list[URLPattern] = [
    path("invoices/<uuid:invoice_id>", invoices.invoice_page, name="invoice"),
    path("payment", payment.payment_page, name="billing_payment"),
    path("payment/card", payment.enter_card, name="billing_card"),
    path("payment/pay", payment.pay_now, name="billing_pay"),
    path("billing-details", details.billing_details, name="billing_details"),
    path("invoices/<uuid:invoice_id>/pdf", downloads.invoice_pdf, name="invoice_pdf"),
    path("invoices/<uuid:invoice_id>/xml", downloads.invoice_xml, name="invoice_xml"),
    path("usage/export.csv", downloads.usage_csv, name="usage_csv"),
    path("usage/focus.csv", downloads.usage_focus, name="usage_focus"),
    path("billing/prices", prices.prices, name="billing_prices"),
]
