"""Cluster pages: list, overview with live progress, settings and deletion."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods

from billing.selectors.prices import may_see_prices
from common.errors import InvalidRequest, NotFound
from console import buttons
from console.forms import ClusterSettingsForm, DeletionForm
from console.labels import condition_rows
from console.nodes import node_table
from console.pending_sample import forget_sample
from console.previews import as_shown, ask_if_warned, show_change
from console.views.common import (
    call_service,
    organization_page,
    renew_generation,
    status_of,
)
from provisioning import policy, selectors, services
from provisioning.conditions import code_of
from provisioning.domain.enums import StepKind, StepState
from provisioning.policy.kinds import SIDE_KINDS
from provisioning.selectors import ClusterDetail, OperationDetail, topology
from provisioning.selectors.costs import cluster_costs
from provisioning.selectors.quota import cluster_quota
from provisioning.selectors.sleep_savings import list_sleepers
from tenants.actor import Actor
from tenants.paging import parse_page
from tenants.roles import Permission
from tenants.tags import (
    build_tag_filters,
)

# Pages poll often while an operation is in progress, and rarely otherwise.
ACTIVE_POLL_SECONDS = 1
IDLE_POLL_SECONDS = 10


@require_GET
@organization_page
def cluster_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the organization's clusters."""
    page, tags = parse_page("", request.GET.get("cursor", "")), request.GET.getlist("tag")
    clusters = selectors.clusters_of(actor, replace(page, filters=build_tag_filters(tags)))
    selectors.load_channels(clusters.items)
    should_poll = any(detail.current_operation_id for detail in clusters.items)
    regions = {detail.row.region_id: detail.row.region for detail in clusters.items}
    context: dict[str, Any] = {
        "clusters": clusters.items,
        "next_cursor": clusters.next_cursor,
        "should_poll": should_poll,
        "wanted_tags": tags,
        "shows_workflows": Permission.WORKFLOWS_READ in actor.permissions,
        "costs_url": _costs_url(actor, clusters.items),
        "regions": [region for _, region in sorted(regions.items())],
    }
    context["operations"] = selectors.operations_of(actor, parse_page("5", "")).items
    if "rows" in request.GET:
        return render(request, "console/parts/cluster_rows.html", context)
    return render(request, "console/clusters.html", context | {"quota": cluster_quota(actor)})


@require_GET
@organization_page
def costs(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Render the cost of the clusters that a page shows. Rating takes a dozen statements, so pages load this later."""
    try:
        wanted = [UUID(text) for text in request.GET.getlist("of")]
    except ValueError as error:
        raise InvalidRequest("The URL has a cluster ID that is not valid.") from error
    found = cluster_costs(actor)
    context = {"costs": {key: found.get(key) for key in wanted}, "sleepers": list_sleepers(actor)}
    return render(request, "console/parts/cluster_costs.html", context)


@require_GET
@organization_page
def cluster_page(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Show a cluster's overview."""
    forget_sample(request, cluster_id)
    return render(request, "console/cluster.html", _cluster_context(actor, cluster_id))


@require_GET
def cluster_live(request: HttpRequest, cluster_id: UUID) -> HttpResponse:
    """Render the polled fragment of the cluster page."""
    try:
        return _live_fragment(request, cluster_id=cluster_id)
    except NotFound:
        messages.info(request, "The cluster has been deleted, or you no longer have access to it.")
        return HttpResponse(status=404, headers={"HX-Redirect": reverse("console:clusters")})


@organization_page
def _live_fragment(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    return render(request, "console/overview/refresh.html", _cluster_context(actor, cluster_id))


@require_GET
@organization_page
def cluster_size(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Show a cluster's size, release and region, with the buttons that change them."""
    detail = selectors.cluster(actor, cluster_id)
    context = {"cluster": detail, "buttons": buttons.for_size_and_release(detail, actor)}
    return render(request, "console/cluster_size.html", context)


@require_GET
@organization_page
def cluster_nodes(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Render the overview's nodes and partitions as the engine reports them."""
    detail = selectors.cluster(actor, cluster_id)
    nodes = node_table(detail, topology.leadership_of(actor, detail))
    return render(request, "console/overview/nodes.html", {"cluster": detail, "nodes": nodes, "is_refresh": True})


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_settings(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Rename a cluster, change its stage or its protection."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail = selectors.cluster(actor, cluster_id)
    row = detail.row
    form = ClusterSettingsForm(
        request.POST or None,
        initial={
            "name": row.name,
            "stage": row.stage,
            "tags": row.tags,
            "is_protected": row.is_protected,
            "asks_before_recovery": not row.recovers_automatically,
            "generation": row.spec_generation,
        },
    )
    if form.is_valid():
        fields = dict(form.cleaned_data)
        generation = fields.pop("generation")
        fields["recovers_automatically"] = not fields.pop("asks_before_recovery")
        change = partial(
            services.update_cluster, actor=actor, cluster_id=cluster_id, expected_generation=generation, **fields
        )
        if question := ask_if_warned(request, change, title="Save settings", back_url=request.path, cluster=detail):
            return question
        if call_service(form, change) is not None:
            messages.success(request, "Saved.")
            return redirect("console:cluster", cluster_id)
        renew_generation(form, row.spec_generation)
    context = {"form": form, "cluster": detail}
    return render(request, "console/cluster_settings.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_delete(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Preview a deletion, and request it once the user types the cluster's name."""
    actor.require(Permission.CLUSTERS_DELETE)
    detail = selectors.cluster(actor, cluster_id)
    row = detail.row
    form = DeletionForm(request.POST or None, initial={"generation": row.spec_generation}, expected_name=row.name)
    is_valid = form.is_valid()
    purge = form.is_bound and form.cleaned_data.get("purge", False)
    delete = partial(services.request_deletion, actor=actor, cluster_id=cluster_id, purge=purge)
    if is_valid:
        if call_service(form, as_shown(request, partial(delete, expected_generation=form.cleaned_data["generation"]))):
            return redirect("console:cluster", cluster_id)
        renew_generation(form, row.spec_generation)
    context = {"cluster": detail, "form": form, "purge": purge, **show_change(delete)}
    preview = context["preview"]
    if preview and not preview.changes:
        context |= {"preview": None, "refusal": "This cluster is being deleted."}
    elif preview and not purge:
        context["kept_until"] = datetime.fromisoformat(preview.changes["delete_after"][1])
    return render(request, "console/cluster_delete.html", context, status=status_of(form))


def _costs_url(actor: Actor, clusters: Sequence[ClusterDetail]) -> str:
    query: dict[str, Any] = {"organization": actor.organization, "of": [detail.row.pk for detail in clusters]}
    return reverse("console:cluster_costs", query=query) if may_see_prices(actor) else ""


def _cluster_context(actor: Actor, cluster_id: UUID) -> dict[str, Any]:
    detail = selectors.cluster(actor, cluster_id)
    history = selectors.operations_of(actor, parse_page("6", ""), cluster_id).items
    open_ids: list[UUID | None] = [entry.id for entry in history if entry.is_open]
    if detail.current_operation_id not in (open_ids or [None]):
        # An operation started or finished between the two reads, and the page would contradict itself.
        detail = selectors.cluster(actor, cluster_id)
    in_progress = next((entry for entry in history if entry.id == detail.current_operation_id), None)
    if in_progress is None and detail.current_operation_id is not None:
        # Backups have run beside it, and fill the history's first page.
        in_progress = selectors.operation(actor, detail.current_operation_id)
    # A new name or a backup must not hide a failure that can still be retried.
    latest = next((entry for entry in history if entry.kind not in SIDE_KINDS or entry.error_code), None)
    is_unresolved = latest is not None and latest.error_code and (latest.can_retry or latest is history[0])
    operation = in_progress or (latest if is_unresolved else None)
    return {
        "cluster": detail,
        "conditions": condition_rows(detail.conditions, already_shown=_shown_messages(detail, operation)),
        "nodes": node_table(detail),
        "costs_url": _costs_url(actor, [detail]),
        "operation": operation,
        "history": [entry for entry in history if entry is not operation],
        "poll_seconds": poll_seconds(operation),
        "buttons": buttons.for_cluster(detail, actor),
        "former_engine_buttons": buttons.for_former_engine(detail, actor),
    }


def poll_seconds(operation: OperationDetail | None) -> int:
    """Return the polling interval. It is long when no operation is in progress, or during an undo window."""
    if operation is None or not operation.is_open:
        return IDLE_POLL_SECONDS
    current = next((step for step in operation.steps if step.state is StepState.RUNNING), None)
    is_idle = current is not None and current.kind is StepKind.UNDO_WINDOW
    return IDLE_POLL_SECONDS if is_idle else ACTIVE_POLL_SECONDS


def _shown_messages(detail: ClusterDetail, operation: OperationDetail | None) -> list[str]:
    """Return the messages that the operation's steps or a notice already shows."""
    shown = [
        detail.archive_warning,
        detail.history_warning,
        detail.cells_warning,
        detail.nodes_warning,
        detail.clients_warning,
        *([operation.waits_for, operation.error_message] if operation else []),
    ]
    if refusal := policy.maintenance_refusal(detail.situation):
        shown += [condition.message for condition in detail.conditions if code_of(condition) == refusal.code]
    return shown
