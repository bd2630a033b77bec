"""What a form-js form needs on a task's page and on the start page: its frame, its files, and responses for its script.

A form's markup comes from whoever deploys, and its values from anybody. So it lies in a frame without an origin.
"""

from __future__ import annotations

import secrets
from base64 import b64decode, b64encode
from collections.abc import Callable
from functools import wraps
from typing import Any

from django.contrib.auth.decorators import login_required
from django.forms import BaseForm
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.middleware.csrf import get_token
from django.template.loader import render_to_string
from django.utils.http import content_disposition_header
from django.views.decorators.cache import never_cache
from django.views.decorators.clickjacking import xframe_options_sameorigin
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError, InvalidRequest
from console.workflows.page import ViewPage, view_page
from provisioning.domain.releases import Feature
from tenants.roles import Permission

# Without allow-forms, a form's own button would not even cause an event. Safari's 'self' matches nothing in a sandbox.
_FRAME_POLICY = (
    "sandbox allow-scripts allow-forms allow-downloads allow-popups allow-popups-to-escape-sandbox; "
    "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'self' {host} 'unsafe-inline'; font-src 'self' {host}; "
    "img-src https: data: blob:; base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
)
_SCRIPT_HEADER = "Form-Script"


@require_GET
@xframe_options_sameorigin
def frame(request: HttpRequest) -> HttpResponse:
    """Serve the empty frame. The page around it sends it the form."""
    nonce = secrets.token_urlsafe()
    headers = {"Content-Security-Policy": _FRAME_POLICY.format(nonce=nonce, host=request.get_host())}
    return HttpResponse(render_to_string("console/workflows/forms/frame.html", {"nonce": nonce}), headers=headers)


@require_GET
@never_cache
@login_required
def session(request: HttpRequest) -> HttpResponse:
    """Tell a page that has been open for long who is signed in now, and their token."""
    return JsonResponse({"user": str(request.user.pk), "token": get_token(request)})


def is_from_script(page: ViewPage) -> bool:
    """Return whether forms.js has sent the request."""
    return _SCRIPT_HEADER in page.request.headers


def answers_script(view: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
    """Decorate a view so that forms.js gets its redirect or its error as JSON, and can keep the page open."""

    @wraps(view)
    def wrapper(page: ViewPage, **arguments: Any) -> HttpResponse:
        if not is_from_script(page):
            return view(page, **arguments)
        try:
            response = view(page, **arguments)
        except ControlPlaneError as error:
            return JsonResponse({"problem": error.message}, status=error.http_status)
        return JsonResponse({"next": response.url}) if isinstance(response, HttpResponseRedirect) else response

    return wrapper


def ask_for_validation(page: ViewPage) -> dict[str, bool]:
    """Return the member that makes the cluster check a form's rules. Whoever may set any variable may skip the form."""
    is_skipped = not page.request.POST.get("form_data") and Permission.WORKFLOWS_WRITE in page.actor.permissions
    return {"validate_form": True} if page.can_use(Feature.FORM_RULES) and not is_skipped else {}


def refuse_script(page: ViewPage, form: BaseForm) -> None:
    """Raise a form's errors as `InvalidRequest` if forms.js has sent it."""
    if is_from_script(page) and form.errors:
        raise InvalidRequest(" ".join(str(it) for errors in form.errors.values() for it in errors))


@require_http_methods(["GET", "POST"])
@view_page(Permission.TASKS_WORK)
@answers_script
def task_documents(page: ViewPage, key: int) -> HttpResponse:
    """Download or upload one of a task's files."""
    if page.request.method == "POST":
        return _upload(page, "upload_task_document", key)
    return _download(page, "tasks", key, "document")


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
@answers_script
def start_documents(page: ViewPage) -> HttpResponse:
    """Download or upload one of a start form's files."""
    return (
        _upload(page, "upload_document") if page.request.method == "POST" else _download(page, "documents", "content")
    )


def _upload(page: ViewPage, operation: str, key: object = "") -> HttpResponse:
    if (file := page.request.FILES.get("file")) is None:
        raise InvalidRequest("No file has arrived. Choose a file that has a name and is at most 10 MB.")
    content = b64encode(file.read()).decode()
    body = {"file_name": file.name, "content_type": file.content_type or "", "content_base64": content}
    return JsonResponse(page.change(operation, key, body=body))


def _download(page: ViewPage, *path: object) -> HttpResponse:
    wanted = page.request.GET.get("id")
    first = page.query(*path, id=wanted)
    # Its own type could make a browser run it, even as one of the console's scripts.
    response = HttpResponse(b64decode(first["content_base64"]), "application/octet-stream")
    for part in range(1, first["part_count"]):
        found = page.query(*path, id=wanted, part=part, content_hash=first["content_hash"])
        response.write(b64decode(found["content_base64"]))
    name = "".join(it if it.isprintable() and it not in "/\\" else "_" for it in first["file_name"])
    response["Content-Disposition"] = str(content_disposition_header(as_attachment=True, filename=name))
    response["Content-Security-Policy"] = "sandbox; default-src 'none'"
    return response
