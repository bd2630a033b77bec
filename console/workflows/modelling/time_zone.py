"""Shows and changes the time zone of a cluster's Camunda 7 models."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import Conflict, InvalidRequest
from console.previews import FIELD, ShownPreview
from console.times import find_zone, list_zones
from console.views.common import status_of
from console.workflows.page import Json, ViewPage, view_page
from tenants.roles import Permission


class TimeZoneForm(forms.Form):
    """The engine checks the name."""

    time_zone = forms.CharField(
        max_length=64,
        help_text="Name the zone of Camunda 7’s JVM by its area and city, such as Europe/Berlin, or write UTC.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false", "list": "zones"}),
    )


@require_http_methods(["GET", "POST"])
@view_page()
def edit(page: ViewPage) -> HttpResponse:
    """Show the zone, preview another one, and apply what the preview has shown."""
    request = page.request
    if request.method == "POST":
        page.actor.require(Permission.MODELS_WRITE)
    setting = page.query("time-zone")
    form = TimeZoneForm(request.POST if request.method == "POST" else None, initial=setting)
    context: dict[str, Any] = {"form": form, "time_zone": setting["time_zone"], "zones": ["UTC", *list_zones()]}
    if form.is_valid():
        try:
            preview = page.change("set_time_zone", body=form.cleaned_data | {"dry_run": True})
            shown = ShownPreview.of_cluster(preview)
            if shown.was_shown(request) and "previews" not in request.POST:
                page.change("set_time_zone", body=form.cleaned_data)
                messages.success(request, "The time zone was changed.")
                return redirect(page.url("time_zone"))
        except (Conflict, InvalidRequest) as error:
            form.add_error("time_zone", error.message)
        else:
            is_outdated = FIELD in request.POST and "previews" not in request.POST
            context |= {"preview": _add_local_times(preview), "shown": shown, "is_outdated": is_outdated}
    return page.render("time_zone", context, status_of(form))


def _add_local_times(preview: Json) -> Json:
    """The times are compared with those in the models, so they are shown in the new zone, and not the reader's."""
    zone = find_zone(preview["time_zone"]) or UTC
    for timer in preview["timers"]:
        for side in ("previous_due_times", "due_times"):
            moments = (datetime.fromisoformat(text).astimezone(zone) for text in timer[side])
            timer[side] = [f"{moment:%a} {moment.day} {moment:%b %Y, %H:%M:%S %Z}" for moment in moments]
    return preview
