"""Finds the sample shop's order with which a newcomer begins."""

from __future__ import annotations

from console.workflows.page import Json, ViewPage

SAMPLE_PROCESS = "flowplane-sample-shop"
# The order that the tutorial takes to its end.
_FIRST_ORDER = "A-1007"


def find_first_order(page: ViewPage) -> Json | None:
    """Return the order to begin with, while it is running."""
    orders = page.query_part("instances", process=SAMPLE_PROCESS, business_key=_FIRST_ORDER)["items"]
    return next((it for it in orders if it["state"] == "active"), None)
