"""Billing's routes under /api/v1/billing/."""

from __future__ import annotations

from django.urls import URLPattern, path

from billing.api import prices

urlpatterns: list[URLPattern] = [
    path("prices", prices.PricesView.as_view()),
]
