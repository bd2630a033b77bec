"""The pages of a cluster's maintenance window and its pending maintenance."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from billing.pricing.hours import WEEKDAYS, format_hours, parse_window
from console.previews import as_shown, show_change
from console.views.common import call_and_redirect, call_service, organization_page, status_of
from provisioning import selectors
from provisioning.selectors import maintenance as read
from provisioning.services.maintenance import requests
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission

_PAGE = "console:cluster_maintenance"
_APPLY = {
    "title": "Apply maintenance now",
    "explanation": "The maintenance starts at once, outside the window.",
    "button": "Apply now",
}


class MaintenanceWindowForm(forms.Form):
    """The hours in which Flowplane may upgrade or move a cluster."""

    weekdays = forms.MultipleChoiceField(
        label="Begins on",
        choices=[(day, day.capitalize()) for day in WEEKDAYS],
        widget=forms.CheckboxSelectMultiple,
        error_messages={"required": "Choose at least one day."},
    )
    starts = forms.CharField(label="From", max_length=20)
    ends = forms.CharField(
        label="Until", max_length=20, help_text="At least an hour after the start. The end may be on the next day."
    )
    time_zone = forms.CharField(max_length=64, help_text="Such as Europe/Berlin. Daylight saving is followed.")
    is_volunteer = forms.BooleanField(
        label="Get new releases first", required=False, help_text="The cluster is upgraded in the first wave."
    )

    def save(self, actor: Actor, cluster_id: UUID) -> read.WindowDetail:
        """Save a valid form."""
        data = self.cleaned_data
        hours = parse_window(data["weekdays"], data["starts"], data["ends"], data["time_zone"])
        return requests.save_window(
            actor=actor, cluster_id=cluster_id, hours=hours, is_volunteer=data["is_volunteer"], now=database_now()
        )


@require_http_methods(["GET", "POST"])
@organization_page
def overview(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Show pending maintenance, and save the window."""
    detail = selectors.cluster(actor, cluster_id)
    if request.method == "POST":
        actor.require(Permission.CLUSTERS_WRITE)
    window = read.window_of(detail.row)
    initial = format_hours(window.hours) | {"is_volunteer": window.is_volunteer}
    form = MaintenanceWindowForm(request.POST or None, initial=initial)
    if form.is_valid() and call_service(form, partial(form.save, actor, cluster_id)) is not None:
        messages.success(request, "The maintenance window was saved.")
        return redirect(_PAGE, cluster_id)
    context = {"cluster": detail, "form": form, "window": window, "pending": read.list_pending(detail.row)}
    return render(request, "console/maintenance/page.html", context, status=status_of(form))


@require_POST
@organization_page
def reset(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Go back to the default window."""
    service = partial(requests.reset_window, actor=actor, cluster_id=cluster_id, now=database_now())
    return call_and_redirect(request, service, "The cluster has its default window.", _PAGE, cluster_id)


@require_http_methods(["GET", "POST"])
@organization_page
def apply(request: HttpRequest, actor: Actor, cluster_id: UUID, maintenance_id: UUID) -> HttpResponse:
    """Preview pending maintenance, and start it."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail = selectors.cluster(actor, cluster_id)
    start = partial(requests.apply_now, actor=actor, cluster_id=cluster_id, maintenance_id=maintenance_id)
    form = forms.Form(request.POST if request.method == "POST" else None)
    if form.is_valid() and call_service(form, as_shown(request, start)) is not None:
        messages.success(request, "The maintenance has started.")
        return redirect("console:cluster", cluster_id)
    context = {"cluster": detail, "change": _APPLY, "form": form, **show_change(start)}
    return render(request, "console/cluster_change.html", context, status=status_of(form))


@require_POST
@organization_page
def postpone(request: HttpRequest, actor: Actor, cluster_id: UUID, maintenance_id: UUID) -> HttpResponse:
    """Move pending maintenance to the next window."""
    ids = {"cluster_id": cluster_id, "maintenance_id": maintenance_id}
    service = partial(requests.postpone, actor=actor, now=database_now(), **ids)
    return call_and_redirect(request, service, "The maintenance was postponed.", _PAGE, cluster_id)
