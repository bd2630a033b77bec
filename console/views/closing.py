"""Export and close an organization or an account, and the page with a closure's report."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.urls import URLPattern, path
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from billing.documents.download import zip_response
from common.errors import ControlPlaneError
from console.previews import ShownPreview
from console.views.common import call_and_redirect, call_service, no_store, organization_page, status_of, user_page
from provisioning import selectors
from provisioning.api.schemas.closures import ClosureSchema
from provisioning.services.closing import requests
from provisioning.services.closing.requests import SubjectKind
from tenants.actor import Actor
from tenants.paging import MAX_LIMIT, Page
from tenants.roles import Permission
from tenants.services.closures import find_closure, presented_closure


class ClosureForm(forms.Form):
    """The service compares the name, under its lock."""

    typed_name = forms.CharField(widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}))


def routes(prefix: str, kind: SubjectKind) -> list[URLPattern]:
    """Return the pages for an organization or for an account."""
    page, given = organization_page if kind == "organization" else user_page, {"kind": kind}
    return [
        path(f"{prefix}/close", require_http_methods(["GET", "POST"])(page(_close)), given, f"{kind}_close"),
        path(f"{prefix}/close/undo", require_POST(page(_undo)), given, f"{kind}_close_undo"),
        path(f"{prefix}/export", require_POST(page(_export)), given, f"{kind}_export"),
    ]


def _close(request: HttpRequest, actor: Actor, kind: SubjectKind) -> HttpResponse:
    """Offer the exports, and show the preview or the progress. On POST, close."""
    subject = requests.get_subject(actor, kind)
    close = partial(requests.close, actor=actor, kind=kind)
    form = ClosureForm(request.POST if request.method == "POST" else None)
    form.fields["typed_name"].label = f"Type “{subject.name}” to confirm"

    def preview() -> ShownPreview:
        return ShownPreview.of(subject.pk, close(is_dry_run=True))

    def close_as_shown() -> object:
        preview().require(request)
        return close(**form.cleaned_data)

    if form.is_valid() and call_service(form, close_as_shown) is not None:
        return redirect(request.get_full_path())
    context: dict[str, Any] = {"kind": kind, "form": form, "closure": find_closure(subject)}
    context["is_owner"] = kind == "account" or Permission.ORGANIZATION_CLOSE in actor.for_revoking().permissions
    if context["is_owner"] and not context["closure"]:
        if kind == "organization":
            context["clusters"] = selectors.clusters_of(actor, Page(limit=MAX_LIMIT)).items
        try:
            context["shown"] = preview()
        except ControlPlaneError as error:
            context["refusal"] = error.message
    return render(request, "console/closing.html", context, status=status_of(form))


def _undo(request: HttpRequest, actor: Actor, kind: SubjectKind) -> HttpResponse:
    undo = partial(requests.undo, actor=actor, kind=kind)
    return call_and_redirect(request, undo, "The closure is undone.", "console:home")


def _export(_request: HttpRequest, actor: Actor, kind: SubjectKind) -> HttpResponse:
    return zip_response(kind, requests.export(actor=actor, kind=kind))


@require_GET
@no_store
def report(request: HttpRequest, closure_id: UUID) -> HttpResponse:
    """Show a closure's progress or report without sign-in. It names nobody."""
    closure = presented_closure(closure_id)
    if request.get_preferred_type(["text/html", "application/json"]) == "application/json":
        return JsonResponse(ClosureSchema.build(closure))
    return render(request, "console/closure_report.html", {"closure": closure})
