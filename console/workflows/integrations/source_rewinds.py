"""Lets a Kafka source read records again, after a preview."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.utils import timezone
from django.views.decorators.http import require_http_methods, require_POST

from common.errors import ControlPlaneError
from console.context import reader_zone
from console.previews import ShownPreview
from console.views.common import status_of
from console.workflows.page import Json, ViewPage, view_page
from tenants.roles import Permission


class RewindForm(forms.Form):
    """The time in the reader's zone."""

    to_time = forms.DateTimeField(
        label="Read again from",
        widget=forms.DateTimeInput({"type": "datetime-local", "step": "1"}),
        error_messages={"required": "Enter a date and a time."},
    )


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def rewind(page: ViewPage, source_id: str) -> HttpResponse:
    """Preview the target in the URL. The source goes back only with the preview's id, until somebody cancels that."""
    request = page.request
    if "cancel" in request.POST:
        page.change("cancel_source_rewind", source_id)
        messages.success(request, "The source continues with the records that it has never read.")
        return redirect(page.url("sources"))
    to_backup = "to_backup" in request.GET
    context: Json = {"source": page.query("sources", source_id), "to_backup": to_backup}
    zone = reader_zone(request)
    form = RewindForm(request.GET if request.GET or request.method == "POST" else None)
    form.fields["to_time"].required = not to_backup
    form.fields["to_time"].help_text = f"In {zone}. Kafka compares it with each record’s timestamp."
    with timezone.override(zone):
        is_valid = form.is_valid()
    if is_valid:
        body: Json = {"to_backup": True} if to_backup else {"to_time": form.cleaned_data["to_time"].isoformat()}
        try:
            if request.method == "POST":
                page.change("rewind_source", source_id, body=body)
                messages.success(request, "The source has gone back.")
                return redirect(page.url("sources"))
            context["preview"] = page.change("rewind_source", source_id, body=body | {"dry_run": True})
            context["shown"] = ShownPreview.of_cluster(context["preview"])
        except ControlPlaneError as error:
            form.add_error(None, error.message)
    return page.render("source_rewind", context | {"form": form}, status_of(form))


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def dismiss(page: ViewPage, source_id: str) -> HttpResponse:
    """Do without the records whose messages a restore has taken back."""
    page.change("dismiss_missed_records", source_id)
    messages.success(page.request, "The records were dismissed. The source can still go back to a time.")
    return redirect(page.url("sources"))
