"""Point-in-time recovery: the restorable range, what was running at a time, and restoring that time.

These views read the backup store, so the Backups page loads the range with a request of its own.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import Conflict, ControlPlaneError, InvalidRequest, Temporary
from console import buttons
from console.context import reader_zone
from console.forms import RestoreForm, TimeForm
from console.previews import as_shown, show_change
from console.times import UnreadableTime, format_time_input, parse_time
from console.views.common import call_service, no_store, organization_page, renew_generation, status_of
from provisioning import policy, selectors, services
from provisioning.domain.enums import OperationKind
from provisioning.selectors import ArchiveSource
from tenants.actor import Actor

# What reading an archive can fail with, although the cluster exists and the actor may see it.
ARCHIVE_ERRORS = (Conflict, Temporary)


@require_GET
@organization_page
def archive_range(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Render the polled fragment with the restorable range. A failing store is part of its content."""
    context = {"cluster_id": cluster_id} | _range_context(actor, cluster_id)
    return render(request, "console/parts/archive_range.html", context)


@require_GET
@no_store
@organization_page
def point_in_time(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Ask for a time, and show what was running then. The cluster may be deleted."""
    source = selectors.archive_source(actor, cluster_id)
    form = TimeForm(request.GET if "at" in request.GET else None, now=source.now, zone=reader_zone(request))
    if not form.is_valid():
        return _render_page(request, actor, source, form)
    try:
        point = selectors.point_in_time(actor, cluster_id, form.cleaned_data["at"])
    except ARCHIVE_ERRORS as error:
        return _render_page(request, actor, source, form, error=error)
    return _render_page(request, actor, source, form, point=point)


@require_http_methods(["GET", "POST"])
@organization_page
def restore_to_time(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Preview a restore to a time, and start it once the user types the cluster's name."""
    actor.require(policy.permission_for_change(OperationKind.RESTORE_BACKUP))
    detail = selectors.cluster(actor, cluster_id)
    row, as_of = detail.row, read_link_time(request.GET.get("as_of", ""))
    form = RestoreForm(request.POST or None, initial={"generation": row.spec_generation}, expected_name=row.name)
    arguments: dict[str, Any] = {"actor": actor, "cluster_id": cluster_id, "as_of": as_of}
    if form.is_valid():
        restore = partial(services.restore_to_time, expected_generation=form.cleaned_data["generation"], **arguments)
        if call_service(form, as_shown(request, restore)):
            return redirect("console:cluster", cluster_id)
        renew_generation(form, row.spec_generation)
    context = {"cluster": detail, "form": form, "as_of": as_of, "copy_url": buttons.copy_url(cluster_id, as_of)}
    context |= show_change(partial(services.restore_to_time, **arguments))
    return render(request, "console/time_restore.html", context, status=status_of(form))


def render_unusable_time(
    request: HttpRequest, actor: Actor, cluster_id: UUID, as_of: datetime, error: ControlPlaneError
) -> HttpResponse:
    """Say why a time that was chosen earlier cannot be used now, on the page where another can be chosen."""
    source = selectors.archive_source(actor, cluster_id)
    zone = reader_zone(request)
    form = TimeForm(initial={"at": format_time_input(as_of, zone)}, now=source.now, zone=zone)
    return _render_page(request, actor, source, form, error=error)


def read_link_time(text: str) -> datetime:
    """Return the time in one of the console's links. It must be exact: "5 minutes ago" would move after the preview."""
    with suppress(UnreadableTime):
        if policy.format_instant(moment := parse_time(text, timezone.now())) == text:
            return moment
    raise InvalidRequest("This link has no valid time. Choose the time again on the cluster’s Backups page.")


def _render_page(
    request: HttpRequest,
    actor: Actor,
    source: ArchiveSource,
    form: TimeForm,
    *,
    point: selectors.PointInTime | None = None,
    error: ControlPlaneError | None = None,
) -> HttpResponse:
    refusal = policy.archive_refusal(source.situation)
    context: dict[str, Any] = {"source": source, "cluster_id": source.row.pk, "time_form": form}
    context |= {"no_archive": refusal.message if refusal else "", "point": point, "error": error}
    # A store that has just failed would only double the wait.
    if not isinstance(error, Temporary):
        context |= _range_context(actor, source.row.pk)
    if point:
        context["buttons"] = buttons.for_point_in_time(point, actor)
    status = error.http_status if error else status_of(form)
    return render(request, "console/point_in_time.html", context, status=status)


def _range_context(actor: Actor, cluster_id: UUID) -> dict[str, Any]:
    try:
        return {"range": selectors.restorable_range(actor, cluster_id)}
    except ARCHIVE_ERRORS as error:
        return {"range_error": error.message}
