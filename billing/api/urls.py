"""Billing's routes under /api/v1/billing/."""

from __future__ import annotations

from django.urls import URLPattern

urlpatterns: list[URLPattern] = []
