"""The sign-in policy, and a member's name."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from console.views.common import call_service, organization_page, status_of
from tenants import selectors
from tenants.actor import Actor
from tenants.auth.second_factor import shown_factors
from tenants.roles import Permission
from tenants.services.access_review import rename_member, set_sign_in_policy


class PolicyForm(forms.Form):
    """What members must show."""

    requires_second_factor = forms.BooleanField(label="Require a second factor", required=False)


class MemberNameForm(forms.Form):
    """A member's name in this organization."""

    name = forms.CharField(
        label="Name", required=False, help_text="Shown beside the e-mail address, in this organization."
    )


@require_http_methods(["GET", "POST"])
@organization_page
def sign_in_policy(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the policy and whom it affects. On POST, change it."""
    is_required, has_shown = selectors.organization(actor).requires_second_factor, shown_factors(request).exists()
    form = PolicyForm(
        request.POST if request.method == "POST" else None, initial={"requires_second_factor": is_required}
    )
    if form.is_valid():
        change = partial(set_sign_in_policy, actor=actor, has_shown_factor=has_shown, **form.cleaned_data)
        if call_service(form, change):
            messages.success(request, "Saved.")
            return redirect("console:sign_in_policy")
    context = {
        "form": form,
        "may_change": Permission.SIGN_IN_WRITE in actor.permissions,
        "is_required": is_required,
        "has_shown": has_shown,
        "lacking": selectors.count_members_without_factor(actor),
    }
    return render(request, "console/sign_in_policy.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def member_name(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Ask for a member's name. On POST, save it."""
    member = selectors.member(actor, membership_id)
    form = MemberNameForm(request.POST or None, initial={"name": member.display_name})
    rename = partial(rename_member, actor=actor, membership_id=membership_id)
    if form.is_valid() and call_service(form, partial(rename, **form.cleaned_data)) is not None:
        messages.success(request, "Saved.")
        return redirect("console:members")
    return render(request, "console/member_name.html", {"form": form, "member": member}, status=status_of(form))
