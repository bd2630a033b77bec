"""The deployed versions of processes, DMN files and forms."""

from __future__ import annotations

import json
import re
from base64 import b64decode
from contextlib import suppress
from http import HTTPStatus

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.utils.http import content_disposition_header
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import Conflict, NotFound
from console.workflows.change_words import add_words
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.search import Filter, read_search
from provisioning import selectors
from provisioning.domain.releases import Feature
from tenants.roles import Permission

_SUFFIXES = {"process": ".bpmn", "dmn": ".dmn", "form": ".form"}
# As many as one page of the change log has.
_VERSIONS_WITH_AUTHORS = 50
_MAX_NAME_LENGTH = 200


@require_GET
@view_page()
def deployment_list(page: ViewPage) -> HttpResponse:
    """List all deployed versions, the newest first."""
    filters = [
        Filter("name", "name", example="orders.bpmn"),
        Filter("kind", "kind", {"process": "Process", "dmn": "DMN file", "form": "Form"}),
        Filter("id", "id", example="order-fulfilment"),
    ]
    search = read_search(page, filters, "Name, id or file")
    wanted = search.values
    found = page.query_part("resources", **wanted, cursor=page.request.GET.get("cursor"))
    versions = found["items"] if page.shown_list else _add_deployments(page, found["items"])
    context = {"search": search, "wanted": wanted, "found": found | {"items": versions}}
    return page.render_list("models/deployments", context, found)


@require_GET
@view_page()
def process_versions(page: ViewPage, process_id: str) -> HttpResponse:
    """List one process's versions, the newest first."""
    process = page.query("processes", process_id)
    versions = [it | {"resource_key": it["definition_key"]} for it in process["versions"]]
    versions.sort(key=lambda it: it["version"], reverse=True)
    for version in versions[1:]:
        if version["open_count"]:
            key = version["definition_key"]
            version["migrate_url"] = page.url("repair_new", "migrate", process=process_id, definition=key)
    if not page.shown_list:
        versions[:_VERSIONS_WITH_AUTHORS] = _add_deployments(page, versions[:_VERSIONS_WITH_AUTHORS])
    return page.render_list("home/versions", {"home": process, "versions": versions}, process["versions"])


def _add_deployments(page: ViewPage, versions: list[Json]) -> list[Json]:
    """Return the versions, each with its entry of the change log, if that has one."""
    if not versions or not page.can_use(Feature.CHANGE_LOG):
        return versions
    changes = page.query_part("changes", resource_key=[it["resource_key"] for it in versions])["items"]
    add_words(page, changes)
    by_key = {version["resource_key"]: change for change in changes for version in change["versions"]}
    return [it | {"change": by_key.get(it["resource_key"])} for it in versions]


@require_GET
@view_page()
def form_list(page: ViewPage) -> HttpResponse:
    """List the latest version of each form."""
    found = page.query_part("resources", kind="form", versions="latest", cursor=page.request.GET.get("cursor"))
    return page.render_list("models/forms", {"found": found}, found)


@require_GET
@view_page()
def form(page: ViewPage, key: int) -> HttpResponse:
    """Show a version of a form as a task would."""
    resource = page.query("resources", key)
    if resource["kind"] != "form":
        raise NotFound("This cluster has no such form.")
    content = b64decode(resource["content_base64"])
    schema = content.decode(json.detect_encoding(content), "replace")
    return page.render("models/form", {"resource": resource, "model_form": {"schema": schema}})


@require_GET
@view_page()
def download(page: ViewPage, key: int) -> HttpResponse:
    """Send a version's file, byte for byte."""
    resource = page.query("resources", key)
    # A client may have deployed it under a whole path, or under any other name.
    name = "".join(filter(str.isprintable, re.split(r"[/\\]", resource["file_name"])[-1]))[-_MAX_NAME_LENGTH:]
    if not name.lower().endswith((suffix := _SUFFIXES[resource["kind"]], ".xml")):
        name = (name or "model") + suffix
    headers = {"Content-Disposition": str(content_disposition_header(as_attachment=True, filename=name))}
    return HttpResponse(b64decode(resource["content_base64"]), "application/octet-stream", headers=headers)


@require_GET
@view_page(Permission.MODELS_WRITE)
def promote(page: ViewPage, key: int) -> HttpResponse:
    """Show what a version calls, and lead to the preview of its deployment in another cluster."""
    source_id = page.cluster.row.pk
    targets = {str(pk): name for pk, name in selectors.cluster_names(page.actor) if pk != source_id}
    if target := page.request.GET.get("target"):
        if target not in targets:
            raise NotFound("There is no such cluster in this organization.")
        return redirect(reverse("console:view_deploy", args=[target], query={"source": source_id, "resource": key}))
    return page.render("models/promote", page.query("resources", key, "bundle") | {"targets": targets.items()})


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def delete(page: ViewPage, key: int) -> HttpResponse:
    """Delete a version after a confirmation."""
    refusal = ""
    if page.request.method == "POST":
        try:
            # The second of two clicks finds it deleted.
            with suppress(NotFound):
                page.change("delete_resource", key)
        except Conflict as error:
            refusal = error.message
        else:
            messages.success(page.request, "The version is deleted.")
            return redirect(page.url("deployments"))
    resource = page.query("resources", key)
    running = (
        page.query_part("instances", definition=key, state="active", limit=1) if resource["kind"] == "process" else {}
    )
    context = {"resource": resource, "refusal": refusal, "is_in_use": bool(running.get("items"))}
    return page.render("models/delete", context, HTTPStatus.CONFLICT if refusal else HTTPStatus.OK)
