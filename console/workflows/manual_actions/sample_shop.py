"""Adds, explains and removes the sample shop."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from console.workflows.page import Json, ViewPage, view_page
from tenants.roles import Permission

# The order that the tutorial takes to its end.
_FIRST_ORDER = "A-1007"


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def sample(page: ViewPage) -> HttpResponse:
    """Say what the sample has, or add it."""
    if page.request.method != "POST":
        shop = page.query("sample")
        return page.render("sample", {"sample": shop, "order": _find_first_order(page, shop)})
    lack = (
        ""
        if page.change("add_sample")["monitor_id"]
        else " The sample’s monitor could not be added beside your existing monitors."
    )
    messages.success(page.request, f"The sample shop is running. Its problems are there on purpose.{lack}")
    return redirect("console:view_sample", page.cluster.row.pk)


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def sample_remove(page: ViewPage) -> HttpResponse:
    """Confirm the removal."""
    if page.request.method != "POST":
        return page.render("sample_remove", {})
    page.change("remove_sample")
    messages.success(page.request, "The sample shop was removed.")
    return redirect("console:cluster", page.cluster.row.pk)


def _find_first_order(page: ViewPage, shop: Json) -> Json | None:
    """Return the order to begin with, while it is running."""
    if not shop["is_present"]:
        return None
    orders = page.query_part("instances", process=shop["process_id"], business_key=_FIRST_ORDER)["items"]
    return next((it for it in orders if it["state"] == "active"), None)
