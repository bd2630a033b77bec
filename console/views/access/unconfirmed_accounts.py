"""The owner's decision on a member's unconfirmed account, and the member's proof until then."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from console.views.common import call_and_redirect, no_store, organization_page, user_page
from tenants import selectors
from tenants.actor import Actor
from tenants.auth import gate, switch_organization
from tenants.recipients import choose_address
from tenants.recovery import find_company_address
from tenants.roles import Permission
from tenants.services.federation.company_addresses import (
    get_own_membership,
    send_address_link,
    use_address_link,
)
from tenants.services.federation.unconfirmed_accounts import confirm_account, replace_account


@require_http_methods(["GET", "POST"])
@no_store
@user_page
def prove_address(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Mail a link to the member's company address, and let the session that opens the link into the organization."""
    member = get_own_membership(user_id=UUID(actor.principal_id), membership_id=membership_id)
    key = request.GET.get("key")
    if key is not None and use_address_link(member=member, key=key):
        gate.record_proven_address(request, member)
    if gate.has_proven_address(request, member) or not member.is_account_unconfirmed:
        if member.user.closes_at:  # it opens no organization any more, so the link was for the export
            return redirect("console:account_close")
        switch_organization(request, member.organization_id)
        return redirect("console:home")
    if request.method == "POST":
        service = partial(send_address_link, member=member)
        return call_and_redirect(request, service, "Link sent. Open it within an hour.", request.path)
    if key is not None:
        messages.error(request, "This link has expired, was used already, or is incomplete. Send a new one.")
    return render(request, "account/company_address.html", {"member": member, "address": find_company_address(member)})


@require_GET
@organization_page
def review(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Show what is known of the account, and what each decision does."""
    actor.for_revoking().require(Permission.SIGN_IN_WRITE)
    member = selectors.member(actor, membership_id)
    return render(request, "console/unconfirmed_account.html", {"member": member, "address": choose_address(member)})


@require_POST
@organization_page
def confirm(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Confirm that the account is the member's own."""
    service = partial(confirm_account, actor=actor, membership_id=selectors.member(actor, membership_id).pk)
    return call_and_redirect(request, service, "Account confirmed.", "console:members")


@require_POST
@organization_page
def replace(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Give the member a new account."""
    service = partial(replace_account, actor=actor, membership_id=selectors.member(actor, membership_id).pk)
    success = "Account replaced. Tell the member, check their role, and settle the departure under “Former members”."
    return call_and_redirect(request, service, success, "console:members")
