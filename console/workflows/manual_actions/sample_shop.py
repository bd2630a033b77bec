"""Adds, explains and removes the sample shop."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from console.workflows.page import ViewPage, view_page
from tenants.roles import Permission


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def sample(page: ViewPage) -> HttpResponse:
    """Say what the sample has, or add it."""
    if page.request.method != "POST":
        return page.render("sample", {"sample": page.query("sample")})
    lack = (
        ""
        if page.change("add_sample")["monitor_id"]
        else " The sample’s monitor could not be added beside your existing monitors."
    )
    messages.success(page.request, f"The sample shop is running. Its problems are there on purpose.{lack}")
    return redirect("console:cluster", page.cluster.row.pk)


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def sample_remove(page: ViewPage) -> HttpResponse:
    """Confirm the removal."""
    if page.request.method != "POST":
        return page.render("sample_remove", {})
    page.change("remove_sample")
    messages.success(page.request, "The sample shop was removed.")
    return redirect("console:cluster", page.cluster.row.pk)
