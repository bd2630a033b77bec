"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import invoices

urlpatterns: list[URLPattern] = [
    path("invoices/<uuid:invoice_id>", invoices.invoice_page, name="invoice"),
]
