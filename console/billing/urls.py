"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import details, invoices

urlpatterns: list[URLPattern] = [
    path("invoices/<uuid:invoice_id>", invoices.invoice_page, name="invoice"),
    path("billing-details", details.billing_details, name="billing_details"),
]
