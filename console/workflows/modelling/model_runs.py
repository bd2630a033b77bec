"""The editor's test run. The browser has the start and all inputs, and sends them with each step.

They are workflow state, so nothing of them is kept here. They arrive as an upload, because text fields must be short.
"""

from __future__ import annotations

import json
from base64 import b64encode
from math import ceil

from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.template.loader import render_to_string
from django.views.decorators.http import require_POST

from common.errors import ControlPlaneError, InvalidRequest
from console.workflows.durations import DurationField, write_duration
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.typed_variables import read_variables
from provisioning.workflows.contract import members_of
from tenants.roles import Permission

_MAX_RUN_BYTES = 1024 * 1024
_MAX_FILE_BYTES = members_of("NewTestRun")["files"]["max_bytes"]
_MAX_INPUTS = members_of("NewTestRun")["inputs"]["maxItems"]
_UNREADABLE = "The test run’s start or inputs cannot be read. Clear the inputs, and run the model again."


@require_POST
@view_page(Permission.MODELS_WRITE)
def run_in_editor(page: ViewPage) -> HttpResponse:
    """Play the editor's file, and return what its diagram and its panels show.

    Without a `start`, the panel offers the ways to start.
    """
    try:
        file = _read_file(page.request)
        run = _read_run(page.request)
        body = _make_body(file, run)
        answer = page.change("run_model", body=body)
    except ControlPlaneError as error:
        return JsonResponse({"detail": error.message}, status=error.http_status)
    is_started = run.get("start") is not None
    result = page.accept(answer)
    played = zip(run["inputs"], body["inputs"], result["inputs"], strict=True) if is_started else ()
    context = {
        "cluster_id": page.cluster.row.pk,
        "file_name": file["name"],
        "is_started": is_started,
        "run": result,
        "start": _describe(run.get("start") or {}, body),
        "rows": [_describe(typed, sent) | outcome for typed, sent, outcome in played],
    }
    shown = {name: answer[name] for name in ("state", "started_at", "inputs", "elements", "flows", "incidents")}
    has_foreign_error = any(it["file_name"] not in ("", file["name"]) for it in result["errors"])
    shown["has_drafts"] = has_foreign_error or any(it["draft_id"] for it in result["models"])
    for part in ("status", "cards", "trail"):
        shown[f"{part}_html"] = render_to_string(f"console/workflows/editor/run/{part}.html", context, page.request)
    return JsonResponse(shown)


def _read_file(request: HttpRequest) -> Json:
    upload = request.FILES.get("files")
    if upload is None or len(content := upload.read()) > _MAX_FILE_BYTES:
        raise InvalidRequest(f"A test run needs a file of at most {_MAX_FILE_BYTES >> 20} MB.")
    return {"name": upload.name, "content_base64": b64encode(content).decode()}


def _read_run(request: HttpRequest) -> Json:
    """Check only the outline. The engine checks the members, before any template sees them."""
    upload = request.FILES.get("run")
    content = upload.read() if upload else b""
    if len(content) > _MAX_RUN_BYTES:
        raise InvalidRequest(f"A test run’s inputs can have at most {_MAX_RUN_BYTES >> 20} MB. Use smaller variables.")
    try:
        run = json.loads(content)
    except ValueError, RecursionError:
        raise InvalidRequest(_UNREADABLE) from None
    if not isinstance(run, dict) or not isinstance(run.get("inputs"), list):
        raise InvalidRequest(_UNREADABLE)
    if not isinstance(run.get("start"), dict | None) or not all(isinstance(it, dict) for it in run["inputs"]):
        raise InvalidRequest(_UNREADABLE)
    if len(run["inputs"]) > _MAX_INPUTS:
        raise InvalidRequest(f"A test run can have at most {_MAX_INPUTS} inputs. Step back, or clear the inputs.")
    return run


def _make_body(file: Json, run: Json) -> Json:
    process_id = run.get("process_id", "")
    uses_drafts = run.get("uses_drafts", True)
    body = {"files": [file], "dialect": "detect", "uses_drafts": uses_drafts, "process_id": process_id, "inputs": []}
    start = run.get("start")
    if start is None:
        return body
    return body | {
        "started_at": run.get("started_at"),
        "start_event": start.get("element_id", ""),
        "variables": _read_typed_variables(start),
        "form_data": start.get("form_data", ""),
        "business_key": start.get("business_key", ""),
        "inputs": [_read_input(typed, process_id) for typed in run["inputs"]],
    }


def _read_input(typed: Json, process_id: object) -> Json:
    """An input names only a called process, so that it still plays after the model's own id has changed."""
    sent = {name: typed[name] for name in members_of("RunInput") if name in typed}
    sent["process_id"] = typed.get("process_id") or process_id
    sent["variables"] = _read_typed_variables(typed)
    if typed.get("kind") == "wait":
        sent["seconds"] = _read_seconds(typed)
    return sent


def _read_typed_variables(typed: Json) -> str:
    try:
        return read_variables(_read_text(typed, "variables"))
    except ValidationError as error:
        raise InvalidRequest(error.messages[0]) from None


def _read_seconds(typed: Json) -> int:
    try:
        milliseconds: int = DurationField(required=True).clean(_read_text(typed, "duration"))
    except ValidationError as error:
        raise InvalidRequest(error.messages[0]) from None
    return ceil(milliseconds / 1000)


def _read_text(typed: Json, name: str) -> str:
    text = typed.get(name, "")
    if not isinstance(text, str):
        raise InvalidRequest(_UNREADABLE)
    return text


def _describe(typed: Json, sent: Json) -> Json:
    """Return what the list of inputs says of one, or of the start."""
    return {
        "label": typed.get("label", ""),
        "kind": sent.get("kind"),
        "event": typed.get("event"),
        "code": sent.get("code"),
        "activate": sent.get("activate"),
        "has_form": bool(sent.get("form_data")),
        "duration": write_duration(sent["seconds"] * 1000) if sent.get("kind") == "wait" else "",
        "names": list(json.loads(sent.get("variables", "{}"), parse_int=str)),
    }
