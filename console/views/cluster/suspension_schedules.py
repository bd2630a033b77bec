"""The pages of a cluster's suspension schedule."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from billing.pricing.hours import WEEKDAYS, WeeklyHours, format_hours, parse_hours
from console.context import reader_zone
from console.previews import ShownPreview
from console.views.common import call_and_redirect, call_service, organization_page, status_of
from provisioning import selectors
from provisioning.policy.confirmations import needs_confirmation
from provisioning.selectors import suspensions as read
from provisioning.services.cluster import suspension_requests
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


class SuspensionScheduleForm(forms.Form):
    """The hours in which a cluster runs."""

    weekdays = forms.MultipleChoiceField(
        label="Runs on",
        choices=[(day, day.capitalize()) for day in WEEKDAYS],
        initial=WEEKDAYS[:5],
        widget=forms.CheckboxSelectMultiple,
        error_messages={"required": "Choose at least one day."},
    )
    starts = forms.CharField(label="From", max_length=20, initial="08:00")
    ends = forms.CharField(label="Until", max_length=20, initial="19:00", help_text="The end may be on the next day.")
    time_zone = forms.CharField(max_length=64, help_text="Such as Europe/Berlin. Daylight saving is followed.")
    is_confirmed = forms.BooleanField(
        label="I confirm that this cluster may be suspended",
        required=False,
        help_text="This cluster is protected or not for development. Clients cannot reach a suspended cluster.",
    )

    def to_hours(self) -> WeeklyHours:
        """Return what a valid form says. Raises `InvalidRequest`."""
        data = self.cleaned_data
        return parse_hours(data["weekdays"], data["starts"], data["ends"], data["time_zone"])


@require_http_methods(["GET", "POST"])
@organization_page
def schedule(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Preview and save a cluster's suspension schedule."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail, now = selectors.cluster(actor, cluster_id), database_now()
    stored = read.find_schedule(detail.row)
    initial = format_hours(stored.hours) if stored else {"time_zone": str(reader_zone(request))}
    form = SuspensionScheduleForm(request.POST or None, initial=initial)
    if not needs_confirmation(detail.row.stage, is_protected=detail.row.is_protected):
        del form.fields["is_confirmed"]
    hours = call_service(form, form.to_hours) if form.is_valid() else None
    previewed = stored.hours if stored and not form.is_bound else hours
    context: dict[str, Any] = {"cluster": detail, "form": form, "stored": stored}
    if previewed:
        preview = read.preview_schedule(detail.row, previewed, now)
        shown = ShownPreview.of([format_hours(previewed), preview.is_suspended_now, preview.saving])
        context |= {"preview": preview, "shown": shown}
    if hours and "preview" not in request.POST:

        def save() -> object:
            is_confirmed = form.cleaned_data.get("is_confirmed", False)
            shown.require(request)
            return suspension_requests.save_schedule(
                actor=actor, cluster_id=cluster_id, hours=hours, is_confirmed=is_confirmed, now=now
            )

        if call_service(form, save):
            messages.success(request, "The suspension schedule was saved.")
            return redirect("console:cluster_suspension_schedule", cluster_id)
    return render(request, "console/suspension/schedule.html", context, status=status_of(form))


@require_POST
@organization_page
def schedule_remove(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Remove a cluster's suspension schedule."""
    remove = partial(suspension_requests.remove_schedule, actor=actor, cluster_id=cluster_id, now=database_now())
    return call_and_redirect(request, remove, "The suspension schedule was removed.", "console:cluster", cluster_id)
