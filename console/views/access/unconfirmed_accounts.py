"""The owner's decision on a member's unconfirmed account, and what the account cannot do until then."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from allauth.account.views import EmailView
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from console.views.common import call_and_redirect, no_store, organization_page, user_page
from tenants import selectors
from tenants.actor import Actor
from tenants.auth import actor_of, gate, switch_organization
from tenants.errors import CompanyAddressRequired
from tenants.roles import Permission
from tenants.services.federation.company_addresses import (
    find_company_address,
    get_own_membership,
    require_proven_addresses,
    send_address_link,
)
from tenants.services.federation.unconfirmed_accounts import confirm_account, replace_account
from tenants.tokens.address_links import is_address_link_valid


class AddressesPage(EmailView):
    """The page of an account's e-mail addresses."""

    def post(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        """Keep an earlier holder from taking the organization's mails, and the link that proves an address."""
        try:
            require_proven_addresses(actor_of(request), "let you change the account’s addresses")
        except CompanyAddressRequired as unmet:
            return render(request, "console/requirement.html", {"requirement": unmet}, status=unmet.http_status)
        return super().post(request, *args, **kwargs)


@require_http_methods(["GET", "POST"])
@no_store
@user_page
def prove_address(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Mail a link to the member's company address, and let the session that opens the link into the organization."""
    member = get_own_membership(user_id=UUID(actor.principal_id), membership_id=membership_id)
    key = request.GET.get("key")
    is_proven = key is not None and is_address_link_valid(key, member.pk)
    if is_proven:
        gate.record_proven_address(request, member)
    if is_proven or not member.is_account_unconfirmed:
        if member.user.closes_at:  # it opens no organization any more, so the link was for the export
            return redirect("console:account_close")
        switch_organization(request, member.organization_id)
        return redirect("console:home")
    if request.method == "POST":
        service = partial(send_address_link, member=member)
        return call_and_redirect(request, service, "Link sent. Open it in this browser within an hour.", request.path)
    if key is not None:
        messages.error(request, "This link has expired or is incomplete. Send a new one.")
    return render(request, "account/company_address.html", {"member": member, "address": find_company_address(member)})


@require_GET
@organization_page
def review(request: HttpRequest, actor: Actor, membership_id: UUID) -> HttpResponse:
    """Show what is known of the account, and what each decision does."""
    actor.for_revoking().require(Permission.SIGN_IN_WRITE)
    return render(request, "console/unconfirmed_account.html", {"member": selectors.member(actor, membership_id)})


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
