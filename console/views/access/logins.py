"""The pages that confirm a device's code, and list and revoke logins."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import path
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from console.views.common import call_and_redirect, call_service, no_store, organization_page, status_of
from tenants import auth, selectors
from tenants.actor import Actor
from tenants.auth import gate
from tenants.auth.second_factor import shown_factors
from tenants.paging import parse_page
from tenants.roles import Permission
from tenants.services import device_codes, logins


class CodeForm(forms.Form):
    """The code that a device shows."""

    user_code = forms.CharField(
        label="Code",
        max_length=100,
        help_text="The eight letters that your terminal shows.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "autocapitalize": "characters", "spellcheck": "false"}),
    )


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def device(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Ask for a code, and show what its device asks for. On POST, confirm or deny that."""
    actor.require(Permission.MEMBERS_READ)
    data = request.POST or request.GET
    form, found = CodeForm(data if "user_code" in data else None), None
    if form.is_valid():
        found = call_service(form, partial(device_codes.find_request, actor, form.cleaned_data["user_code"]))
    if found and "deny" in request.POST:
        return call_and_redirect(request, partial(device_codes.deny, request=found), "Login denied.", "console:logins")
    if found and request.POST and call_service(form, partial(_confirm, request, actor, found)):
        messages.success(request, "Login confirmed. Return to your terminal.")
        return redirect("console:logins")
    entries = selectors.organizations_of(actor, auth.known_memberships(request))
    context = {
        "form": form,
        "device": found,
        "actor": actor,
        "others": [it for it in entries if it.id != actor.organization_id],
    }
    return render(request, "console/logins/device.html", context, status=status_of(form))


def _confirm(request: HttpRequest, actor: Actor, found: device_codes.DeviceRequest) -> object:
    provider = gate.provider_session(request)
    return device_codes.confirm(
        actor=actor,
        request=found,
        subject_digest=provider["subject_digest"] if provider else "",
        factor_id=shown_factors(request).values_list("pk", flat=True).first(),
    )


@require_GET
@organization_page
def login_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the member's logins, or everybody's for an admin."""
    rows = logins.list_logins(actor, parse_page("", request.GET.get("cursor", "")))
    return render(request, "console/logins/list.html", {"logins": rows, "next_cursor": rows.next_cursor})


@require_POST
@organization_page
def login_revoke(request: HttpRequest, actor: Actor, login_id: UUID) -> HttpResponse:
    """Revoke a login."""
    logins.get_login(actor, login_id)
    revoke = partial(logins.revoke_login, actor=actor, login_id=login_id)
    return call_and_redirect(request, revoke, "Login revoked.", "console:logins")


urlpatterns = [
    path("device", device, name="device"),
    path("logins", login_list, name="logins"),
    path("logins/<uuid:login_id>/revoke", login_revoke, name="login_revoke"),
]
