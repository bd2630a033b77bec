"""The pages of a cluster's sleep: when it is unused, and by a calendar."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from billing.pricing.hours import WEEKDAYS, WeeklyHours, format_hours, parse_hours
from console.context import reader_zone
from console.views.common import call_and_redirect, call_service, organization_page, preview_end_of_sleep, status_of
from provisioning import selectors, services
from provisioning.policy.sleep import needs_confirmation
from provisioning.selectors import sleep as read
from provisioning.selectors.costs import estimate_sleep
from provisioning.services.cluster import sleep_requests
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


class SleepCalendarForm(forms.Form):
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
        label="I confirm that this cluster may sleep",
        required=False,
        help_text="This cluster is protected or not for development, and its clients cannot reach it while it sleeps.",
    )

    def to_hours(self) -> WeeklyHours:
        """Return what a valid form says. Raises `InvalidRequest`."""
        data = self.cleaned_data
        return parse_hours(data["weekdays"], data["starts"], data["ends"], data["time_zone"])


class UnusedSleepForm(forms.Form):
    """Whether a cluster sleeps when it is unused."""

    generation = forms.IntegerField(widget=forms.HiddenInput)
    sleeps_when_unused = forms.BooleanField(
        label="Sleep when unused",
        required=False,
        help_text="The first call after a sleep waits for some seconds. Alerts about unusual waits come later: the "
        "cluster looks for them after 1, 2, 4, 8 and 16 quiet hours, and then daily.",
    )
    sleeps_with_webhooks = forms.BooleanField(
        label="Also sleep with webhooks or sender keys",
        required=False,
        help_text="A sender that gives up during a wake and does not try again loses its call.",
    )
    is_sleep_confirmed = forms.BooleanField(
        label="I confirm that this cluster may sleep",
        required=False,
        help_text="This cluster is protected or not for development.",
    )


@require_http_methods(["GET", "POST"])
@organization_page
def when_unused(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Choose whether a cluster sleeps when it is unused."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail = selectors.cluster(actor, cluster_id)
    row = detail.row
    initial = {name: getattr(row, name) for name in ("sleeps_when_unused", "sleeps_with_webhooks")}
    form = UnusedSleepForm(request.POST or None, initial=initial | {"generation": row.spec_generation})
    if row.is_sleep_confirmed or not needs_confirmation(row.stage, is_protected=row.is_protected):
        del form.fields["is_sleep_confirmed"]
    if not read.wakes_slowly(row):
        del form.fields["sleeps_with_webhooks"]
    ending = None
    if form.is_valid():
        fields = dict(form.cleaned_data)
        fields["expected_generation"] = fields.pop("generation")
        change = partial(services.update_cluster, actor=actor, cluster_id=cluster_id, **fields)
        ending = preview_end_of_sleep(request, row, change)
        if not ending and call_service(form, change) is not None:
            messages.success(request, "The sleep setting was saved.")
            return redirect("console:cluster_settings", cluster_id)
    context = {
        "cluster": detail,
        "form": form,
        "obstacle": row.sleep_obstacle,
        "ending": ending,
        "cost": estimate_sleep(row),
    }
    return render(request, "console/sleep/unused.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def calendar(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Preview and save a cluster's calendar."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail, now = selectors.cluster(actor, cluster_id), database_now()
    stored = read.find_calendar(detail.row)
    initial = format_hours(stored.hours) if stored else {"time_zone": str(reader_zone(request))}
    form = SleepCalendarForm(request.POST or None, initial=initial)
    if not needs_confirmation(detail.row.stage, is_protected=detail.row.is_protected):
        del form.fields["is_confirmed"]
    hours = call_service(form, form.to_hours) if form.is_valid() else None
    if hours and "preview" not in request.POST:
        choices = {"hours": hours, "is_confirmed": form.cleaned_data.get("is_confirmed", False)}
        if call_service(
            form, partial(sleep_requests.save_calendar, actor=actor, cluster_id=cluster_id, now=now, **choices)
        ):
            messages.success(request, "The sleep calendar was saved.")
            return redirect("console:cluster_sleep_calendar", cluster_id)
    shown = stored.hours if stored and not form.is_bound else hours
    preview = read.preview_calendar(detail.row, shown, now) if shown else None
    context = {"cluster": detail, "form": form, "stored": stored, "preview": preview}
    return render(request, "console/sleep/calendar.html", context, status=status_of(form))


@require_POST
@organization_page
def calendar_remove(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Remove a cluster's calendar."""
    remove = partial(sleep_requests.remove_calendar, actor=actor, cluster_id=cluster_id, now=database_now())
    return call_and_redirect(request, remove, "The sleep calendar was removed.", "console:cluster", cluster_id)
