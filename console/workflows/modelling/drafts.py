"""The editor's page, and the drafts that it saves in the cluster."""

from __future__ import annotations

import hashlib
import re
import secrets
from base64 import b64decode, b64encode
from http import HTTPStatus

from django.conf import settings
from django.contrib import messages
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect
from django.template.loader import render_to_string
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError, InvalidRequest, NotFound, StaleGeneration
from console.csp import allow_editor_styles
from console.workflows.authors import add_authors
from console.workflows.modelling.links import list_choices
from console.workflows.page import Json, ViewPage, find_item, read_key, view_page
from provisioning.domain.releases import Feature
from provisioning.workflows.contract import members_of
from tenants.roles import Permission

_NOUNS = {"bpmn": "process", "dmn": "decision", "form": "form"}
_MAX_BYTES = members_of("DraftUpload")["content_base64"]["max_bytes"]
_MAX_NAME_LENGTH = members_of("DraftUpload")["name"]["maxLength"]


@require_GET
@view_page(Permission.MODELS_WRITE)
def editor(page: ViewPage) -> HttpResponse:
    """Open a draft, a deployed version or a new model. The last two become a draft with their first change."""
    query = page.request.GET
    if query.get("draft"):
        draft = page.query("drafts", query["draft"])
    else:
        # A cluster that cannot save has to say so before the work begins.
        page.query("drafts")
        key = query.get("resource")
        draft = _open_deployed(page, read_key(key)) if key else _make_new(query.get("new", "bpmn"))
    context = {
        "draft": draft,
        "noun": _NOUNS[draft["file_type"]],
        "csrf_cookie": settings.CSRF_COOKIE_NAME,
        "has_quick_check": page.can_use(Feature.LINKED_MODELS),
        "max_name_length": _MAX_NAME_LENGTH,
    }
    response = page.render("editor/editor", context)
    allow_editor_styles(response)
    return response


@require_GET
@view_page(Permission.MODELS_WRITE)
def editor_choices(page: ViewPage) -> HttpResponse:
    """Tell the editor which models a step can call."""
    return JsonResponse({"items": list_choices(page)})


def _open_deployed(page: ViewPage, key: int) -> Json:
    file = page.query("resources", key)
    name = re.sub(r"(?i)^.*[/\\]|\.(bpmn|dmn|form|xml)$", "", file["file_name"]) or file["id"]
    file_type = "bpmn" if file["kind"] == "process" else file["kind"]
    draft = {"name": name[:_MAX_NAME_LENGTH], "file_type": file_type, "content_base64": file["content_base64"]}
    # The editor shows only what has a position. The zeros are those of UTF-16.
    if file_type == "bpmn" and b"BPMNShape" not in b64decode(file["content_base64"]).replace(b"\0", b""):
        diagram = page.query_part("definitions", key, "diagram") | {"process_id": file["id"]}
        draft["layout"] = render_to_string("console/workflows/editor/layout.xml", diagram)
    if page.can_use(Feature.CHANGE_LOG):
        draft["base_sha256"] = hashlib.sha256(b64decode(file["content_base64"])).hexdigest()
        draft["base_version"] = file["version"]
    return draft | {"version": file["version"], "is_camunda7": file.get("is_camunda7", False)}


def _make_new(file_type: str) -> Json:
    if file_type not in _NOUNS:
        raise InvalidRequest(f"The editor can create these files: {', '.join(_NOUNS)}.")
    # With a fixed id, each new model would be deployed as the next version of the last one.
    name = f"{_NOUNS[file_type]}_{secrets.token_hex(3)}"
    content = render_to_string(f"console/workflows/editor/new.{file_type}", {"id": name})
    return {"name": name, "file_type": file_type, "content_base64": b64encode(content.encode()).decode()}


@require_POST
@view_page(Permission.MODELS_WRITE)
def draft_save(page: ViewPage, draft_id: str) -> HttpResponse:
    """Store what the editor's script sends. It is an upload, because text fields must be short."""
    form, file = page.request.POST, page.request.FILES.get("file")
    try:
        if file is None or len(content := file.read()) > _MAX_BYTES:
            raise InvalidRequest(f"A draft needs a file of at most {_MAX_BYTES >> 20} MB.")
        body = {it: form.get(it, "") for it in ("name", "file_type")} | {"content_base64": b64encode(content).decode()}
        if page.can_use(Feature.CHANGE_LOG):
            body |= {name: value for name in ("base_sha256", "base_version") if (value := form.get(name))}
        saved = page.change("store_draft", draft_id, body=body, if_match=form.get("etag") or None)
    except ControlPlaneError as error:
        return JsonResponse({"detail": error.message}, status=error.http_status)
    return JsonResponse({"etag": saved["etag"]})


@require_GET
@view_page()
def draft_list(page: ViewPage) -> HttpResponse:
    """List the drafts."""
    found = page.query("drafts")
    add_authors(page, [it for it in found["items"] if it.get("changed_by")])
    return page.render_list("editor/drafts", {"found": found}, found)


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def draft_rename(page: ViewPage, draft_id: str) -> HttpResponse:
    """Rename a draft."""
    context = {"max_name_length": _MAX_NAME_LENGTH}
    if page.request.method == "GET":
        return page.render("editor/rename", context | {"name": _find(page, draft_id)["name"]})
    name = page.request.POST.get("name", "").strip()
    try:
        if not 0 < len(name) <= _MAX_NAME_LENGTH:
            raise InvalidRequest(f"Enter a name of at most {_MAX_NAME_LENGTH} characters.")
        page.change("rename_draft", draft_id, body={"name": name})
    except ControlPlaneError as error:
        return page.render("editor/rename", context | {"name": name, "refusal": error.message}, error.http_status)
    messages.success(page.request, "The draft was renamed.")
    return redirect(page.url("drafts"))


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def draft_delete(page: ViewPage, draft_id: str) -> HttpResponse:
    """Delete a draft, unless it has changed since the confirmation was shown."""
    if page.request.method == "GET":
        return page.render("editor/delete", {"draft": _find(page, draft_id)})
    try:
        page.change("delete_draft", draft_id, if_match=page.request.POST.get("etag") or None)
    except StaleGeneration:
        return page.render("editor/delete", {"draft": _find(page, draft_id), "has_changed": True}, HTTPStatus.CONFLICT)
    except NotFound:
        messages.success(page.request, "The draft no longer exists.")
    else:
        messages.success(page.request, "The draft was deleted.")
    return redirect(page.url("drafts"))


def _find(page: ViewPage, draft_id: str) -> Json:
    return find_item(page.query("drafts")["items"], draft_id, "draft")
