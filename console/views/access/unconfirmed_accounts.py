"""The owner's decision on a member's unconfirmed account."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET, require_POST

from console.views.common import call_and_redirect, organization_page
from tenants import selectors
from tenants.actor import Actor
from tenants.roles import Permission
from tenants.services.federation.unconfirmed_accounts import confirm_account, replace_account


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
