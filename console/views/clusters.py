"""Clusters: the list, making one, its page with live progress, its settings, and deleting it."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import NotFound
from console import offers
from console.forms import ClusterForm, ClusterSettingsForm, DeletionForm
from console.views.doors import attempt, foresee, organization_page, renew_generation, status_of
from console.words import facts_of
from provisioning import selectors, services
from provisioning.selectors import BackupView, ClusterView, OperationView
from provisioning.states import OperationKind, StepKind, StepState
from tenants.actor import Actor
from tenants.paging import parse_page
from tenants.roles import Permission

# How often an open page asks again: often enough to watch while something moves, rarely while all is at rest.
LIVE_SECONDS = 1
RESTING_SECONDS = 10


@require_GET
@organization_page
def cluster_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """All clusters of the organization."""
    found = selectors.clusters_of(actor, parse_page("", request.GET.get("cursor", "")))
    is_moving = any(view.current_operation_id for view in found.items)
    regions = {view.row.region_id: view.row.region for view in found.items}
    context = {
        "clusters": found.items,
        "next_cursor": found.next_cursor,
        "is_moving": is_moving,
        "regions": [region for _, region in sorted(regions.items())],
    }
    template = "console/parts/cluster_rows.html" if "rows" in request.GET else "console/clusters.html"
    return render(request, template, context)


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_new(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Ask for a cluster; the button “Show the plan” foresees it without scripts."""
    actor.require(Permission.CLUSTERS_WRITE)
    backup = _named_backup(request, actor)
    form = _cluster_form(request, backup)
    preview = None
    if form.is_valid():
        if "foresee" in request.POST:
            trial = partial(services.preview, services.create_cluster, actor=actor, request=form.request())
            preview = attempt(form, trial)
        else:
            operation = attempt(form, partial(services.create_cluster, actor=actor, request=form.request()))
            if operation:
                return redirect("console:cluster", operation.cluster_id)
    context = {"form": form, "backup": backup, "preview": preview}
    return render(request, "console/cluster_new.html", context, status=status_of(form))


@require_POST
@organization_page
def cluster_plan(request: HttpRequest, actor: Actor) -> HttpResponse:
    """What creating this cluster would do; a fragment that follows the form while it is filled in."""
    form = _cluster_form(request, _named_backup(request, actor))
    preview, refusal = None, ""
    if form.is_valid():
        preview, refusal = foresee(services.create_cluster, actor=actor, request=form.request())
    context = {"form": form, "preview": preview, "refusal": refusal}
    return render(request, "console/parts/cluster_plan.html", context)


@require_GET
@organization_page
def cluster_page(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """One cluster with everything about it."""
    return render(request, "console/cluster.html", _cluster_context(actor, cluster_id))


@require_GET
def cluster_live(request: HttpRequest, cluster_id: UUID) -> HttpResponse:
    """The moving part of the cluster's page, asked for again and again."""
    try:
        return _live_part(request, cluster_id=cluster_id)
    except NotFound:
        messages.info(request, "The cluster is gone: its engine and its data were removed.")
        return HttpResponse(status=404, headers={"HX-Redirect": reverse("console:clusters")})


@organization_page
def _live_part(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    return render(request, "console/parts/cluster_live.html", _cluster_context(actor, cluster_id))


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_settings(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Rename a cluster, change its stage or its protection."""
    actor.require(Permission.CLUSTERS_WRITE)
    view = selectors.cluster(actor, cluster_id)
    row = view.row
    form = ClusterSettingsForm(
        request.POST or None,
        initial={
            "name": row.name,
            "stage": row.stage,
            "is_protected": row.is_protected,
            "generation": row.spec_generation,
        },
    )
    if form.is_valid():
        wish = dict(form.cleaned_data)
        generation = wish.pop("generation")
        change = partial(
            services.update_cluster, actor=actor, cluster_id=cluster_id, expected_generation=generation, **wish
        )
        if attempt(form, change):
            messages.success(request, "Saved.")
            return redirect("console:cluster", cluster_id)
        renew_generation(form, row.spec_generation)
    context = {"form": form, "cluster": view}
    return render(request, "console/cluster_settings.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_delete(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Delete a cluster: its name must be typed, and what happens stands there first."""
    actor.require(Permission.CLUSTERS_DELETE)
    view = selectors.cluster(actor, cluster_id)
    row = view.row
    form = DeletionForm(request.POST or None, initial={"generation": row.spec_generation}, expected_name=row.name)
    if form.is_valid():
        delete = partial(
            services.request_deletion, actor=actor, cluster_id=cluster_id,
            expected_generation=form.cleaned_data["generation"], purge=form.cleaned_data["purge"],
        )  # fmt: skip
        if attempt(form, delete):
            return redirect("console:cluster", cluster_id)
        renew_generation(form, row.spec_generation)
    preview, refusal = foresee(services.request_deletion, actor=actor, cluster_id=cluster_id)
    kept_until = datetime.fromisoformat(preview.changes["delete_after"][1]) if preview else None
    context = {"cluster": view, "form": form, "preview": preview, "refusal": refusal, "kept_until": kept_until}
    return render(request, "console/cluster_delete.html", context, status=status_of(form))


def _named_backup(request: HttpRequest, actor: Actor) -> BackupView | None:
    """The backup that a new cluster is to start on, named in the address at first and in the form afterwards."""
    named = request.POST.get("from_backup") or request.GET.get("from_backup")
    if not named:
        return None
    try:
        return selectors.backup(actor, UUID(named))
    except ValueError as error:
        raise NotFound("There is no such backup in this organization.") from error


def _cluster_form(request: HttpRequest, backup: BackupView | None) -> ClusterForm:
    return ClusterForm(request.POST or None, offer=selectors.catalogue(), backup=backup)


def _cluster_context(actor: Actor, cluster_id: UUID) -> dict[str, Any]:
    """Everything the cluster's page shows."""
    view = selectors.cluster(actor, cluster_id)
    history = selectors.operations_of(actor, parse_page("6", ""), cluster_id).items
    in_progress = next((entry for entry in history if entry.is_open), None)
    if view.current_operation_id != (in_progress.id if in_progress else None):
        # An operation began or ended between the two reads, and the page would contradict itself.
        view = selectors.cluster(actor, cluster_id)
    # A new name or schedule must not hide a failure that can still be retried.
    latest = next((entry for entry in history if entry.kind is not OperationKind.UPDATE), None)
    is_unresolved = latest is not None and latest.error_code and (latest.can_retry or latest is history[0])
    operation = in_progress or (latest if is_unresolved else None)
    return {
        "cluster": view,
        "facts": facts_of(view.conditions, already_said=_already_said(view, operation)),
        "operation": operation,
        "history": [entry for entry in history if entry is not operation],
        "poll_seconds": poll_seconds(operation),
        "offers": offers.for_cluster(view, actor),
    }


def poll_seconds(operation: OperationView | None) -> int:
    """How soon an open page asks again: seldom while nothing moves, which is also so inside an undo window."""
    if operation is None or not operation.is_open:
        return RESTING_SECONDS
    current = next((step for step in operation.steps if step.state is StepState.RUNNING), None)
    is_resting = current is not None and current.kind is StepKind.UNDO_WINDOW
    return RESTING_SECONDS if is_resting else LIVE_SECONDS


def _already_said(view: ClusterView, operation: OperationView | None) -> list[str]:
    """Sentences that the operation's card or the region's notice covers."""
    said = [operation.waits_for, operation.error_message] if operation else []
    if view.row.region.maintenance_since:
        said += [condition.message for condition in view.conditions if "in maintenance" in condition.message]
    return said
