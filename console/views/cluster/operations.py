"""Operation pages: progress, retry, cancel and force delete."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from console.previews import ask_if_warned
from console.views.cluster.clusters import poll_seconds
from console.views.common import call_and_redirect, organization_page
from provisioning import policy, selectors, services
from tenants.actor import Actor
from tenants.paging import parse_page
from tenants.roles import Permission


@require_GET
@organization_page
def operation_list(request: HttpRequest, actor: Actor, cluster_id: UUID | None = None) -> HttpResponse:
    """List the operations of the organization or of one cluster, newest first."""
    cluster = selectors.cluster(actor, cluster_id) if cluster_id else None
    operations = selectors.operations_of(actor, parse_page("20", request.GET.get("cursor", "")), cluster_id)
    context = {"cluster": cluster, "operations": operations.items, "next_cursor": operations.next_cursor}
    return render(request, "console/operations.html", context)


@require_GET
@organization_page
def operation_page(request: HttpRequest, actor: Actor, operation_id: UUID) -> HttpResponse:
    """Show an operation and its steps."""
    return render(request, "console/operation.html", _operation_context(actor, operation_id))


@require_GET
@organization_page
def operation_live(request: HttpRequest, actor: Actor, operation_id: UUID) -> HttpResponse:
    """Render the polled fragment of the operation page."""
    return render(request, "console/parts/operation_live.html", _operation_context(actor, operation_id))


@require_POST
@organization_page
def operation_retry(request: HttpRequest, actor: Actor, operation_id: UUID) -> HttpResponse:
    """Retry an operation immediately."""
    retry = partial(services.retry_operation, actor=actor, operation_id=operation_id)
    return call_and_redirect(request, retry, "Retrying the operation.", "console:operation", operation_id)


@require_POST
@organization_page
def operation_cancel(request: HttpRequest, actor: Actor, operation_id: UUID) -> HttpResponse:
    """Cancel an operation by reverting the desired state."""
    operation = selectors.operation(actor, operation_id)
    cancel = partial(services.cancel_operation, actor=actor, operation_id=operation_id)
    back_url = reverse("console:operation", args=[operation_id])
    if question := ask_if_warned(request, cancel, title="Cancel operation", back_url=back_url):
        return question
    success = "Cancelled. Changes made so far are being undone."
    page = ("console:backup", operation.drill_of) if operation.drill_of else ("console:cluster", operation.cluster_id)
    return call_and_redirect(request, cancel, success, *page)


@require_http_methods(["GET", "POST"])
@organization_page
def operation_force(request: HttpRequest, actor: Actor, operation_id: UUID) -> HttpResponse:
    """Ask for confirmation, then force a deletion."""
    actor.require(Permission.CLUSTERS_DELETE)
    operation = selectors.operation(actor, operation_id)
    if request.method == "GET":
        refusal = policy.control_refusal(policy.Control.FORCE, operation.situation, operation.cluster_situation)
        context = {"operation": operation, "refusal": refusal.message if refusal else ""}
        return render(request, "console/operation_force.html", context)
    force = partial(services.force_operation, actor=actor, operation_id=operation_id)
    success = "Force delete completed. Any remaining resources are recorded and will be deleted when the region allows."
    return call_and_redirect(request, force, success, "console:operation", operation_id)


def _operation_context(actor: Actor, operation_id: UUID) -> dict[str, Any]:
    operation = selectors.operation(actor, operation_id)
    report = operation.deletion_report or {}
    # Reports from earlier releases lack the key, and say nothing about the store until a cleanup updates them.
    waits_for_store = not operation.is_open and report.get("store_emptied_at", "") is None
    context = {"operation": operation, "report": report, "waits_for_store": waits_for_store}
    return context | {"poll_seconds": poll_seconds(operation)}
