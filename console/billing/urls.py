"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import details

urlpatterns: list[URLPattern] = [
    path("billing-details", details.billing_details, name="billing_details"),
]
