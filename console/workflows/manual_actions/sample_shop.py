"""Adds, explains and removes the sample shop."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError
from console.pending_sample import forget_sample, has_waited_too_long, is_sample_pending
from console.workflows.page import ViewPage, view_page
from console.workflows.sample_order import find_first_order
from provisioning import selectors
from provisioning.domain.enums import Phase
from provisioning.errors import OutcomeUnknown, ViewUnreachable
from tenants.roles import Permission


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def sample(page: ViewPage) -> HttpResponse:
    """Say what the sample has, or add it and open its diagram."""
    if is_sample_pending(page.request, page.cluster.row.pk):
        return _continue_pending(page)
    if page.request.method == "POST":
        return _lead_to(page, _add(page))
    shop = page.query("sample")
    return page.render("sample", {"sample": shop, "order": find_first_order(page) if shop["is_present"] else None})


def _continue_pending(page: ViewPage) -> HttpResponse:
    """Show a new cluster's progress, and add the sample once the cluster runs."""
    cluster = page.cluster
    overview_url = reverse("console:cluster", args=[cluster.row.pk])
    if has_waited_too_long(page.request):
        forget_sample(page.request, cluster.row.pk)
        messages.warning(
            page.request, "The sample was not added in time. Choose “Run the sample” once the cluster runs."
        )
        return _lead_to(page, overview_url)
    if page.request.method == "GET" or cluster.phase is Phase.CREATING:
        return _show_progress(page)
    try:
        # A healthy cluster's history may still be starting. Asking first keeps failed attempts out of the audit trail.
        page.query("sample")
        target = _add(page)
    except ViewUnreachable, OutcomeUnknown:
        # A repeat only adds what is missing of the sample.
        return _show_progress(page)
    except ControlPlaneError as error:
        messages.error(page.request, f"The sample was not added. {error.message}")
        target = overview_url
    forget_sample(page.request, cluster.row.pk)
    return _lead_to(page, target)


def _show_progress(page: ViewPage) -> HttpResponse:
    operation_id = page.cluster.current_operation_id
    operation = selectors.operation(page.actor, operation_id) if operation_id else None
    return page.render("parts/sample_progress" if page.is_refresh else "sample_pending", {"operation": operation})


def _add(page: ViewPage) -> str:
    """Add the sample, and return the address of its process."""
    shop = page.change("add_sample")
    lack = "" if shop["monitor_id"] else " Its monitor could not be added beside your existing monitors."
    messages.success(page.request, f"The sample shop is running.{lack}")
    return page.url("process", shop["process_id"])


def _lead_to(page: ViewPage, url: str) -> HttpResponse:
    return HttpResponse(headers={"HX-Redirect": url}) if page.is_refresh else redirect(url)


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def sample_remove(page: ViewPage) -> HttpResponse:
    """Confirm the removal."""
    if page.request.method != "POST":
        return page.render("sample_remove", {})
    page.change("remove_sample")
    messages.success(page.request, "The sample shop was removed.")
    return redirect("console:cluster", page.cluster.row.pk)
