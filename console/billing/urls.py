"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import details, downloads, invoices, prices

urlpatterns: list[URLPattern] = [
    path("invoices/<uuid:invoice_id>", invoices.invoice_page, name="invoice"),
    path("billing-details", details.billing_details, name="billing_details"),
    path("invoices/<uuid:invoice_id>/pdf", downloads.invoice_pdf, name="invoice_pdf"),
    path("invoices/<uuid:invoice_id>/xml", downloads.invoice_xml, name="invoice_xml"),
    path("usage/export.csv", downloads.usage_csv, name="usage_csv"),
    path("usage/focus.csv", downloads.usage_focus, name="usage_focus"),
    path("billing/prices", prices.prices, name="billing_prices"),
]
