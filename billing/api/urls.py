"""Billing's routes under /api/v1/billing/."""

from __future__ import annotations

from django.urls import URLPattern, path

from billing.api import accounts

urlpatterns: list[URLPattern] = [
    path("account", accounts.AccountView.as_view()),
]
