"""Backup pages: lists, schedules, restore tests, restores and deletion."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError, NotFound
from console import buttons
from console.context import reader_zone
from console.forms import RestoreForm, ScheduleForm, TimeForm
from console.previews import as_shown, ask_if_warned, show_change, show_preview
from console.views.common import (
    call_and_redirect,
    call_service,
    organization_page,
    renew_generation,
    status_of,
)
from provisioning import selectors, services
from provisioning.policy import OtherChange
from provisioning.selectors import ClusterDetail
from tenants.actor import Actor
from tenants.paging import parse_page
from tenants.roles import Permission


@require_GET
@organization_page
def backup_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the organization's backups, and the deleted clusters that still have a log archive."""
    context = _list_context(request, actor) | {"with_cluster": True}
    if "rows" in request.GET:
        return render(request, "console/parts/backup_rows.html", context)
    return render(request, "console/backups.html", context | {"archives": selectors.deleted_archive_sources(actor)})


@require_GET
@organization_page
def cluster_backups(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Show a cluster's backups, last restore test, schedule and point-in-time recovery. It never calls the store."""
    # The list is read first: once it shows a backup as complete, so does the summary.
    context = _list_context(request, actor, cluster_id)
    detail = selectors.cluster(actor, cluster_id)
    context |= _cluster_context(request, detail, actor, _schedule_form(detail))
    if "rows" not in request.GET:
        return render(request, "console/cluster_backups.html", context)
    response = render(request, "console/parts/cluster_backups_refresh.html", context)
    if not context["should_poll"] and not detail.current_operation_id:
        # This is the last refresh. What has just ended may have extended the restorable range.
        response.headers["HX-Trigger"] = "backups-idle"
    return response


@require_POST
@organization_page
def cluster_back_up(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Start a manual backup."""
    detail = selectors.cluster(actor, cluster_id)
    back_up = partial(services.back_up_cluster, actor=actor, cluster_id=cluster_id)
    back_url = reverse("console:cluster_backups", args=[cluster_id])
    if question := ask_if_warned(request, back_up, title="Back up now", back_url=back_url, cluster=detail):
        return question
    success = "Backup started. The cluster stays available."
    return call_and_redirect(request, back_up, success, "console:cluster_backups", cluster_id)


@require_POST
@organization_page
def cluster_schedule(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Save the schedule for backups and restore tests. One that deletes backups is confirmed first."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail = selectors.cluster(actor, cluster_id)
    form = _schedule_form(detail, request)
    if form.is_valid():
        fields = dict(form.cleaned_data)
        generation = fields.pop("generation")
        change = partial(
            services.update_cluster, actor=actor, cluster_id=cluster_id, expected_generation=generation, **fields
        )
        back_url = reverse("console:cluster_backups", args=[cluster_id])
        if question := ask_if_warned(request, change, title="Save schedule", back_url=back_url, cluster=detail):
            return question
        if call_service(form, change):
            messages.success(request, "Saved.")
            return redirect("console:cluster_backups", cluster_id)
        renew_generation(form, detail.row.spec_generation)
    context = _list_context(request, actor, cluster_id) | _cluster_context(request, detail, actor, form)
    return render(request, "console/cluster_backups.html", context, status=status_of(form))


@require_GET
@organization_page
def backup_page(request: HttpRequest, actor: Actor, backup_id: UUID) -> HttpResponse:
    """Show a backup and its available actions."""
    return render(request, "console/backup.html", _backup_context(actor, backup_id))


@require_GET
@organization_page
def backup_live(request: HttpRequest, actor: Actor, backup_id: UUID) -> HttpResponse:
    """Render the polled fragment of the backup page."""
    return render(request, "console/parts/backup_live.html", _backup_context(actor, backup_id))


@require_POST
@organization_page
def backup_drill(request: HttpRequest, actor: Actor, backup_id: UUID) -> HttpResponse:
    """Start a restore test and redirect to its operation."""
    selectors.backup(actor, backup_id)
    drill = partial(services.drill_backup, actor=actor, backup_id=backup_id)
    back_url = reverse("console:backup", args=[backup_id])
    if question := ask_if_warned(request, drill, title="Test restore", back_url=back_url):
        return question
    try:
        operation = drill()
    except NotFound:
        raise
    except ControlPlaneError as error:
        messages.error(request, error.message)
        return redirect("console:backup", backup_id)
    return redirect("console:operation", operation.pk)


@require_http_methods(["GET", "POST"])
@organization_page
def backup_restore(request: HttpRequest, actor: Actor, backup_id: UUID) -> HttpResponse:
    """Preview a restore into the backup's own cluster, and start it once the user types the cluster's name."""
    actor.require(Permission.CLUSTERS_DELETE)
    backup = selectors.backup(actor, backup_id)
    detail = selectors.cluster(actor, backup.row.cluster_id)
    row = detail.row
    form = RestoreForm(request.POST or None, initial={"generation": row.spec_generation}, expected_name=row.name)
    arguments: dict[str, Any] = {"actor": actor, "cluster_id": row.pk, "backup_id": backup_id}
    if form.is_valid():
        restore = partial(services.restore_backup, expected_generation=form.cleaned_data["generation"], **arguments)
        if call_service(form, as_shown(request, restore)):
            return redirect("console:cluster", row.pk)
        renew_generation(form, row.spec_generation)
    context = {"backup": backup, "cluster": detail, "form": form}
    context |= show_change(partial(services.restore_backup, **arguments))
    return render(request, "console/backup_restore.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def backup_delete(request: HttpRequest, actor: Actor, backup_id: UUID) -> HttpResponse:
    """Ask for confirmation, then delete the backup."""
    actor.require(Permission.CLUSTERS_DELETE)
    backup = selectors.backup(actor, backup_id)
    context = show_preview(partial(services.preview_backup_deletion, actor=actor, backup_id=backup_id))
    if request.method == "GET" or not (context["refusal"] or context["shown"].was_shown(request)):
        return render(request, "console/backup_delete.html", {"backup": backup, **context})
    delete = partial(services.delete_backup, actor=actor, backup_id=backup_id)
    return call_and_redirect(request, delete, "The backup is being deleted.", "console:backup", backup_id)


def _list_context(request: HttpRequest, actor: Actor, cluster_id: UUID | None = None) -> dict[str, Any]:
    page = parse_page("20", request.GET.get("cursor", ""))
    backups = selectors.backups_of(actor, page, cluster_id)
    return {
        "backups": backups.items,
        "next_cursor": backups.next_cursor,
        # Only the first page polls. Later pages are history.
        "should_poll": not page.cursor and any(backup.is_changing for backup in backups.items),
    }


def _schedule_form(detail: ClusterDetail, request: HttpRequest | None = None) -> ScheduleForm:
    row = detail.row
    names = ("backup_every_hours", "backups_kept", "drill_every_days")
    initial = {name: getattr(row, name) for name in names} | {"generation": row.spec_generation}
    return ScheduleForm(request.POST if request else None, initial=initial)


def _cluster_context(request: HttpRequest, detail: ClusterDetail, actor: Actor, form: ScheduleForm) -> dict[str, Any]:
    may_schedule = buttons.may_request(detail, actor, OtherChange.SCHEDULE)
    return {
        "cluster": detail,
        "form": form if may_schedule else None,
        "time_form": TimeForm(now=timezone.now(), zone=reader_zone(request)),
        "buttons": buttons.for_backups(detail, actor),
        "archive_buttons": buttons.for_archive(detail, actor),
    }


def _backup_context(actor: Actor, backup_id: UUID) -> dict[str, Any]:
    detail = selectors.backup(actor, backup_id)
    return {"backup": detail, "buttons": buttons.for_backup(detail, actor)}
