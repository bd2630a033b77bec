"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import prices

urlpatterns: list[URLPattern] = [
    path("billing/prices", prices.prices, name="billing_prices"),
]
