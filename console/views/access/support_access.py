"""Grant and revoke operators' access to the organization's workflows."""

from __future__ import annotations

from functools import partial

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from console.views.common import call_and_redirect, call_service, organization_page, status_of
from tenants.actor import Actor
from tenants.roles import Permission
from tenants.services.support_access import MAX_HOURS, grant_access, revoke_access
from tenants.typed_numbers import WholeNumberField


class SupportAccessForm(forms.Form):
    """For how long operators may read, and what."""

    hours = WholeNumberField(label="Hours from now", min_value=1, max_value=MAX_HOURS, initial=24)
    with_variables = forms.BooleanField(label="Include variables and the data of events", required=False)


@require_http_methods(["GET", "POST"])
@organization_page
def grant(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Explain support access. On POST, grant it."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    form = SupportAccessForm(request.POST or None)
    if form.is_valid() and call_service(form, partial(grant_access, actor=actor, **form.cleaned_data)) is not None:
        messages.success(request, "Support access granted.")
        return redirect("console:organization")
    return render(request, "console/support_access.html", {"form": form}, status=status_of(form))


@require_POST
@organization_page
def revoke(request: HttpRequest, actor: Actor) -> HttpResponse:
    """End support access."""
    return call_and_redirect(
        request, partial(revoke_access, actor=actor), "Support access revoked.", "console:organization"
    )
