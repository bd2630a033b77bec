"""Organization pages: settings, members and invitations."""

from __future__ import annotations

from functools import partial
from typing import Any
from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from billing import entitlements
from console.forms import InvitationForm, OrganizationForm, RoleForm
from console.labels import ROLE_DESCRIPTIONS, format_days, label_for
from console.views.common import call_and_redirect, call_service, organization_page, status_of
from provisioning.selectors import cluster_names
from tenants import selectors, services
from tenants.actor import Actor
from tenants.paging import MAX_LIMIT, Page
from tenants.roles import Permission
from tenants.services.invitations import INVITATION_LIFETIME
from tenants.services.support_access import find_grant


def member_limit(organization_id: UUID) -> int:
    """Return the number of members that the organization's plan allows."""
    return entitlements.plan_of(organization_id).max_members


@require_http_methods(["GET", "POST"])
@organization_page
def organization(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the organization's name and plan. On POST, rename it."""
    row = selectors.organization(actor)
    form = OrganizationForm(request.POST or None, initial={"name": row.name})
    if form.is_valid():
        rename = partial(services.rename_organization, actor=actor, name=form.cleaned_data["name"])
        if call_service(form, rename):
            messages.success(request, "Saved.")
            return redirect("console:organization")
    context = {
        "form": form,
        "organization": row,
        "plan": entitlements.plan_of(actor.organization),
        "support": row.support_until and find_grant(row.pk),
        "may_rename": Permission.ORGANIZATION_UPDATE in actor.permissions,
    }
    return render(request, "console/organization.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def members(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List members and invitations. On POST, invite a member."""
    actor.require(Permission.MEMBERS_READ)
    grantable = selectors.grantable_roles(actor)
    form = InvitationForm(request.POST or None, roles=grantable, clusters=cluster_names(actor) if grantable else ())
    if form.is_valid():
        invite = partial(services.invite_member, actor=actor, member_limit=member_limit, **form.cleaned_data)
        if invitation := call_service(form, invite):
            lifetime = format_days(INVITATION_LIFETIME.days)
            messages.success(request, f"Invitation sent to {invitation.email}. It is valid for {lifetime}.")
            return redirect("console:members")
    may_write = Permission.MEMBERS_WRITE in actor.permissions
    may_revoke = Permission.MEMBERS_WRITE in actor.for_revoking().permissions
    context = {
        "form": form if may_write else None,
        "may_revoke": may_revoke,
        **_find_members(request, actor),
        "invitations": selectors.invitations_of(actor).items if may_revoke else (),
        "roles": [(role.value, label_for(role).text) for role in grantable],
        "role_descriptions": [(label_for(role).text, note) for role, note in ROLE_DESCRIPTIONS.items()],
        "may_review_accounts": Permission.SIGN_IN_WRITE in actor.for_revoking().permissions,
        "may_transfer": Permission.ORGANIZATION_TRANSFER in actor.permissions,
    }
    return render(request, "console/members.html", context, status=status_of(form))


@require_POST
@organization_page
def member_role(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Change a member's role."""
    _member(actor, membership_id)
    form = RoleForm(request.POST)
    if not form.is_valid():
        messages.error(request, "Choose one of the roles in the list.")
        return redirect("console:members")
    change = partial(services.change_role, actor=actor, membership_id=membership_id, role=form.cleaned_data["role"])
    return call_and_redirect(request, change, "Role changed.", "console:members")


@require_http_methods(["GET", "POST"])
@organization_page
def member_remove(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Ask for confirmation, then remove a member. Members need no permission to remove themselves."""
    member = _member(actor, membership_id)
    if request.method == "GET":
        context = {"member": member, "is_self": str(member.user_id) == actor.principal_id}
        return render(request, "console/member_remove.html", context)
    remove = partial(services.remove_member, actor=actor, membership_id=membership_id)
    success = f"{member.user.email} is no longer a member."
    is_self = str(member.user_id) == actor.principal_id
    return call_and_redirect(request, remove, success, "console:home" if is_self else "console:members")


@require_http_methods(["GET", "POST"])
@organization_page
def ownership_transfer(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Ask for confirmation, then transfer ownership."""
    actor.require(Permission.ORGANIZATION_TRANSFER)
    member = _member(actor, membership_id)
    if request.method == "GET":
        return render(request, "console/ownership_transfer.html", {"member": member})
    transfer = partial(
        services.transfer_ownership,
        actor=actor,
        membership_id=membership_id,
        count_free=entitlements.count_free_organizations,
    )
    success = f"{member.user.email} is now the owner. You are an admin."
    return call_and_redirect(request, transfer, success, "console:members")


@require_POST
@organization_page
def invitation_resend(request: HttpRequest, actor: Actor, invitation_id: UUID) -> HttpResponse:
    """Send a new invitation link."""
    resend = partial(services.resend_invitation, actor=actor, invitation_id=invitation_id)
    return call_and_redirect(request, resend, "Invitation resent. The old link is no longer valid.", "console:members")


@require_POST
@organization_page
def invitation_revoke(request: HttpRequest, actor: Actor, invitation_id: UUID) -> HttpResponse:
    """Revoke an invitation."""
    revoke = partial(services.revoke_invitation, actor=actor, invitation_id=invitation_id)
    return call_and_redirect(request, revoke, "Invitation revoked.", "console:members")


def _find_members(request: HttpRequest, actor: Actor) -> dict[str, Any]:
    typed = {name: request.GET.get(name, "").replace("\0", "").strip() for name in ("search", "factor")}
    filters: dict[str, Any] = {"has_second_factor": False} if typed["factor"] else {}
    found = selectors.search_members(actor, Page(MAX_LIMIT, request.GET.get("cursor", ""), filters), typed["search"])
    query = urlencode({"organization": actor.organization, **typed})
    return {"members": found.items, "next_cursor": found.next_cursor, "typed": typed, "kept_query": query}


def _member(actor: Actor, membership_id: UUID) -> Any:
    """Return a membership with its `user` loaded. A task worker finds only their own, to leave."""
    if actor.sees_only_tasks and (own := selectors.own_membership(actor)).pk == membership_id:
        return own
    return selectors.member(actor, membership_id)
