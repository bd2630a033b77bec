"""The pages that change the limits of a member, an invitation, a group or an API credential."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods

from console.forms.limits import AccessLimitsForm
from console.views.common import call_service, organization_page, status_of
from provisioning.selectors import cluster_names
from tenants import selectors
from tenants.actor import Actor
from tenants.limits import Limits, StoredLimits
from tenants.roles import Permission
from tenants.services import update_credential
from tenants.services.invitations import update_invitation
from tenants.services.limits import limit_group, limit_member


@require_http_methods(["GET", "POST"])
@organization_page
def member_limits(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Change a member's own limits."""
    actor.require(Permission.MEMBERS_WRITE)
    row = selectors.member(actor, membership_id)
    save = partial(limit_member, membership_id=membership_id)
    return _edit(request, actor, row.limits, save, name=row.user.email, back=reverse("console:members"), member=row)


@require_http_methods(["GET", "POST"])
@organization_page
def invitation_limits(request: HttpRequest, actor: Actor, invitation_id: UUID) -> HttpResponse:
    """Change the limits with which somebody will join."""
    actor.require(Permission.MEMBERS_WRITE)
    row = selectors.invitation(actor, invitation_id)
    save = partial(update_invitation, invitation_id=invitation_id)
    return _edit(request, actor, row.limits, save, name=row.email, back=reverse("console:members"))


@require_http_methods(["GET", "POST"])
@organization_page
def group_limits(request: HttpRequest, actor: Actor, group_id: UUID) -> HttpResponse:
    """Change a group's limits."""
    actor.require(Permission.MEMBERS_WRITE)
    row = selectors.group(actor, group_id)
    save, back = partial(limit_group, group_id=group_id), reverse("console:group", args=[group_id])
    return _edit(request, actor, row.limits, save, name=row.name, back=back, group=row)


@require_http_methods(["GET", "POST"])
@organization_page
def credential_limits(request: HttpRequest, actor: Actor, credential_id: UUID) -> HttpResponse:
    """Change an API credential's limits."""
    actor.require(Permission.API_CREDENTIALS_WRITE)
    row = selectors.credential(actor, credential_id, None)
    save = partial(update_credential, credential_id=credential_id, audience_id=None)
    return _edit(request, actor, row.limits, save, name=row.name, back=reverse("console:api_credential", args=[row.pk]))


def _edit(
    request: HttpRequest, actor: Actor, stored: StoredLimits | None, save: Callable[..., object], **context: Any
) -> HttpResponse:
    form = AccessLimitsForm(request.POST or None, clusters=cluster_names(actor), limits=Limits.from_json(stored))
    if form.is_valid() and call_service(form, partial(save, actor=actor, **form.cleaned_data)) is not None:
        messages.success(request, "Limits saved.")
        return redirect(context["back"])
    return render(request, "console/limits.html", {"form": form, **context}, status=status_of(form))
