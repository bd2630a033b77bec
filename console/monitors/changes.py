"""The pages that create, change and delete a monitor."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError
from console.monitors.forms import MonitorForm
from console.views.common import status_of
from console.workflows.editing import explain, read_etag
from console.workflows.instances.business_keys import find_other_spelling, list_names
from console.workflows.page import Json, ViewPage, view_page
from provisioning.workflows.contract import members_of
from tenants.roles import Permission


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def monitor_form(page: ViewPage, monitor_id: str = "") -> HttpResponse:
    """Create a monitor, or with an id change one."""
    monitor = page.query("monitors", monitor_id) if monitor_id else {}
    form = MonitorForm(page.request.POST if page.request.method == "POST" else None, monitor, _offer(page, monitor))
    etag = read_etag(page, monitor)
    context: Json = {"form": form, "monitor": monitor, "etag": etag, "variable_names": list_names(page)}
    if form.is_valid() and form.is_preview:
        wanted = {name: form.cleaned_data[name] for name in members_of("KeySampleQuery")}
        context["key_samples"] = page.query_part("key-samples", **wanted)
        context["other_spelling"] = find_other_spelling(wanted["variable_key"], context["variable_names"])
    elif form.is_valid():
        try:
            saved = _save(page, monitor_id, form.as_request(), etag)
        except ControlPlaneError as error:
            form.add_error(None, explain(error))
        else:
            return redirect(page.url("monitor", saved["id"]))
    return page.render("monitors/form", context, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def monitor_delete(page: ViewPage, monitor_id: str) -> HttpResponse:
    """Confirm the deletion of a monitor."""
    if page.request.method == "POST":
        page.change("delete_monitor", monitor_id)
        messages.success(page.request, "The monitor was deleted.")
        return redirect(page.url("monitors"))
    return page.render("monitors/delete", {"monitor": page.query("monitors", monitor_id)})


def _offer(page: ViewPage, monitor: Json) -> dict[str, list[tuple[str, str]]]:
    """Return what the cluster has seen, for each of the form's lists."""
    types, processes = page.query("event-types")["items"], page.query("processes")["items"]
    activities = page.query("monitors", monitor["id"], "graph")["activities"] if monitor else []
    return {
        "event_types": sorted((it["type"], it["type"]) for it in types),
        "event_sources": sorted((it["source"], it["source"]) for it in types),
        "processes": [(it["process_id"], it["name"]) for it in processes],
        # A program may have given an end by its name.
        "end_activities": [(it["id"], it["name"]) for it in activities if it["name"] not in monitor["end_activities"]],
    }


def _save(page: ViewPage, monitor_id: str, body: Json, etag: str | None) -> Json:
    if monitor_id:
        return page.change("change_monitor", monitor_id, body=body, if_match=etag)
    return page.change("create_monitor", body=body)
