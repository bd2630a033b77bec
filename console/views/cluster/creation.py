"""The page that creates a cluster, which may be a copy."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any
from uuid import UUID, uuid4

from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_POST

from common.errors import ControlPlaneError, NotFound
from console.forms import ClusterForm, CopySource
from console.pending_sample import await_sample, may_run_sample
from console.previews import as_shown, show_change
from console.views.cluster.archives import ARCHIVE_ERRORS, read_link_time, render_unusable_time
from console.views.common import call_service, organization_page, show_sizes, status_of
from provisioning import selectors, services
from provisioning.selectors import BackupDetail, PointInTime
from provisioning.selectors.quota import cluster_quota
from tenants.actor import Actor
from tenants.roles import Permission

if TYPE_CHECKING:
    from provisioning.models import Operation


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_new(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Create a cluster. The “Show preview” button provides the preview without JavaScript."""
    actor.require(Permission.CLUSTERS_WRITE)
    backup, point = _source_backup(request, actor), None
    if not backup and (chosen := _source_time(request)):
        try:
            point = selectors.point_in_time(actor, *chosen)
        except ARCHIVE_ERRORS as error:
            return render_unusable_time(request, actor, *chosen, error)
    make_form = _prepare_form(actor, backup or point)
    form = make_form(request.POST or None, initial=_read_initial(request))
    previewed = None
    if form.is_valid():
        create = _creation(actor, form, point)
        previewed = show_change(create)
        if "foresee" not in request.POST and (operation := call_service(form, as_shown(request, create, previewed))):
            if form.cleaned_data["runs_sample"] and may_run_sample(actor) and not (backup or point):
                return redirect(await_sample(request, operation.cluster_id))
            return redirect("console:cluster", operation.cluster_id)
    context = _show_form(actor, form, make_form, point, previewed)
    quota = context["size_offers"].quota if "size_offers" in context else cluster_quota(actor)
    context |= {"backup": backup, "point": point, "quota": quota, "is_first": not (quota.used or backup or point)}
    return render(request, "console/cluster_new.html", context, status=status_of(form))


@require_POST
@organization_page
def cluster_preview(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Render the parts of the form that are refreshed while it is filled in."""
    actor.require(Permission.CLUSTERS_READ)
    backup, point = _source_backup(request, actor), None
    if not backup and (chosen := _source_time(request)):
        try:
            point = selectors.point_in_time(actor, *chosen)
        except ARCHIVE_ERRORS as error:
            return render(request, "console/parts/cluster_preview.html", {"refusal": error.message})
    make_form = _prepare_form(actor, backup or point)
    context = _show_form(actor, make_form(request.POST), make_form, point)
    return render(request, "console/parts/cluster_preview_refresh.html", context)


def create_first_cluster(request: HttpRequest, actor: Actor, name: str) -> str:
    """Create a cluster with the form's defaults, and return the address that runs the sample on it.

    Nobody has seen its preview. So if that has anything to read, such as a price, return the form's address instead.
    """
    form_url = reverse("console:cluster_new", query={"organization": actor.organization, "name": name})
    make_form = _prepare_form(actor, None)
    form = make_form(make_form(initial={"name": name}).read_values())
    if not form.is_valid():
        return form_url
    create = _creation(actor, form, None)
    preview = show_change(create)["preview"]
    if preview is None or not _is_routine(preview):
        return form_url
    try:
        operation = create()
    except ControlPlaneError:
        return form_url
    return await_sample(request, operation.cluster_id)


def _is_routine(preview: services.Preview) -> bool:
    """Return whether a preview has only what every free creation has. Any other part must be shown to a person."""
    routine = services.Preview(
        steps=preview.steps,
        changes=preview.changes,
        is_reversible=True,
        expected_seconds=preview.expected_seconds,
        how_to_undo=preview.how_to_undo,
        cost=None if preview.cost and preview.cost.after else preview.cost,
    )
    return preview == routine


def _prepare_form(actor: Actor, origin: BackupDetail | PointInTime | None) -> partial[ClusterForm]:
    source = CopySource.of(origin) if origin else None
    return partial(ClusterForm, catalogue=selectors.catalogue(actor.organization), source=source)


def _read_initial(request: HttpRequest) -> dict[str, Any]:
    """Return the answers that a link has kept, such as the way back from buying a plan."""
    given = {"name": request.GET.get("name"), "plan_type": request.GET.get("size"), "stage": request.GET.get("stage")}
    return {"runs_sample": True} | {name: value for name, value in given.items() if value}


def _show_form(
    actor: Actor,
    form: ClusterForm,
    make_form: partial[ClusterForm],
    point: PointInTime | None,
    previewed: dict[str, Any] | None = None,
) -> dict[str, Any]:
    """Return the form's context. The preview does not wait for a name, because the name changes nothing in it."""
    values = form.read_values()
    kept = {name: values.get(name) for name in ("name", "stage", "from_backup", "from_cluster", "as_of")}
    context = {"form": form, **show_sizes(actor, form, reverse("console:cluster_new"), **kept)}
    if previewed:
        return context | previewed
    if not form.is_bound:
        # A preview takes more statements than all the rest, so the page asks for it after it has loaded.
        return context
    named = make_form(values | {"name": values.get("name") or uuid4().hex})
    return context | (show_change(_creation(actor, named, point)) if named.is_valid() else {})


def _creation(actor: Actor, form: ClusterForm, point: PointInTime | None) -> partial[Operation]:
    arguments: dict[str, Any] = {"actor": actor, "request": form.to_request()}
    if point is None:
        return partial(services.create_cluster, **arguments)
    return partial(services.create_cluster_as_of, source_id=point.source.row.pk, as_of=point.as_of, **arguments)


def _source_backup(request: HttpRequest, actor: Actor) -> BackupDetail | None:
    """Return the backup to create the cluster from, given in the query string or the submitted form."""
    backup_id = request.POST.get("from_backup") or request.GET.get("from_backup")
    if not backup_id:
        return None
    try:
        return selectors.backup(actor, UUID(backup_id))
    except ValueError as error:
        raise NotFound("There is no such backup in this organization.") from error


def _source_time(request: HttpRequest) -> tuple[UUID, datetime] | None:
    """Return the cluster to copy and the time, given in the query string or the submitted form."""
    given = request.POST or request.GET
    if not given.get("from_cluster"):
        return None
    try:
        cluster_id = UUID(given.get("from_cluster", ""))
    except ValueError as error:
        raise NotFound("There is no such cluster in this organization.") from error
    return cluster_id, read_link_time(given.get("as_of", ""))
