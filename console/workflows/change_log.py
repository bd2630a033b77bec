"""Lists a cluster's deployments and changes of settings, and undoes them."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import Conflict, InvalidRequest, StaleGeneration
from console.previews import ShownPreview, read_shown_id
from console.workflows.change_words import KIND_LABELS, add_words
from console.workflows.modelling.deployments import draw_files, render_deployed
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.search import Filter, read_search
from provisioning.workflows.contract import max_length
from provisioning.workflows.undo import list_needed, undo_change
from tenants.roles import Permission

# The page on which each kind is changed by hand.
SETTING_PAGES = {
    **dict.fromkeys(("deployment", "model_deletion"), "deployments"),
    **dict.fromkeys(("process_pause", "business_key", "performance"), "processes"),
    **dict.fromkeys(("connectors", "secret"), "connectors"),
    **dict.fromkeys(("monitor", "monitor_model"), "monitors"),
    "cluster_variable": "cluster_variables",
    "job_limit": "jobs",
    "limits": "limits",
    "time_zone": "time_zone",
    "engine_settings": "engine_settings",
    "retention": "retention",
    "webhook": "alerts",
    "export": "exports",
    "source": "sources",
    "sender_key": "sender_keys",
}


@require_GET
@view_page()
def change_list(page: ViewPage) -> HttpResponse:
    """List the changes, the newest first."""
    filters = [
        Filter("name", "name", example="orders"),
        Filter("kind", "kind", dict(sorted(KIND_LABELS.items(), key=lambda it: it[1]))),
        Filter("author", "changed_by", is_available=False),
    ]
    search = read_search(page, filters, "Name, id or note")
    found = page.query_part("changes", **search.values, cursor=page.request.GET.get("cursor"))
    add_words(page, found["items"])
    search.labels["changed_by"] = found["items"][0]["author"] if found["items"] else "one author"
    return page.render_list("changes/list", {"search": search, "wanted": search.values, "found": found}, found)


@require_GET
@view_page()
def show_change(page: ViewPage, key: int) -> HttpResponse:
    """Show a change with its whole values."""
    return page.render("changes/change", _read(page, key))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def undo(page: ViewPage, key: int) -> HttpResponse:
    """Show the dry run of the REST API's undo, and run that undo."""
    run = partial(undo_change, page.actor, page.cluster, str(key))
    refusal = ""
    if page.request.method == "POST":
        try:
            undone = run(
                preview_id=read_shown_id(page.request), note=" ".join(page.request.POST.get("note", "").split())
            )
        except (Conflict, InvalidRequest, StaleGeneration) as error:
            refusal = error.message
        else:
            if "deployment" in undone:
                return render_deployed(page, undone["deployment"] | {"staying_models": undone["staying_models"]})
            messages.success(page.request, "The change was undone.")
            return redirect(page.url("changes"))
    context = _read(page, key) | {"refusal": refusal, "max_note_length": max_length("NewDeployment", "note")}
    context["shown"] = ShownPreview.of_cluster(context["plan"])
    if context["may_undo"]:
        try:
            context["undo"] = run(preview_id="", dry_run=True)
        except Conflict as error:
            context |= {"refusal": error.message, "may_undo": False}
        else:
            context["shown"] = ShownPreview.of_cluster(context["undo"])
            draw_files(context["undo"].get("preview", {}).get("files", []))
    return page.render("changes/undo", context, HTTPStatus.CONFLICT if refusal else HTTPStatus.OK)


@require_http_methods(["GET", "POST"])
@view_page(Permission.CLUSTERS_DELETE)
def erase(page: ViewPage, key: int) -> HttpResponse:
    """Erase a setting's logged values after a confirmation."""
    if page.request.method == "GET":
        return page.render("changes/erase", _read(page, key))
    page.change("erase_change_values", key)
    messages.success(page.request, "The values were erased from the change log.")
    return redirect(page.url("change", key))


def _read(page: ViewPage, key: int) -> Json:
    change = page.query("changes", key)
    add_words(page, [change, *change["later_changes"]])
    plan = change["undo"]
    return {
        "change": change,
        "plan": plan,
        "may_undo": not plan["refusal"] and set(list_needed(plan)) <= page.actor.permissions,
        "undo_url": page.url("change_undo", key),
        "setting_url": _find_setting_url(page, change["kind"]),
    }


def _find_setting_url(page: ViewPage, kind: str) -> str:
    # The credentials are not among the view's pages.
    if kind == "job_types":
        return reverse("console:credentials", args=[page.cluster.row.pk])
    return page.url(SETTING_PAGES.get(kind, "changes"))
