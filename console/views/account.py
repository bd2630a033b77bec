"""Pages outside any organization: home, choosing an organization, and invitations. allauth handles sign-in."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from billing.entitlements import count_free_organizations
from billing.selectors.service import find_rules
from billing.services.terms_of_service import accept_for_account
from common.errors import ControlPlaneError, NotFound
from console.chosen_plan import route_through_checkout
from console.forms import OrganizationForm, SessionForm
from console.forms.terms import TermsField
from console.views.cluster.creation import create_first_cluster
from console.views.common import call_service, no_store, status_of, user_page
from console.views.organization import member_limit
from tenants import auth, selectors, services
from tenants.actor import Actor
from tenants.auth import sign_up
from tenants.roles import Role, permissions_of
from tenants.services.accounts import end_session
from tenants.services.address_reuse import find_stand_in
from tenants.services.invitations import has_earlier_holder

# The button that also creates a cluster, and runs the sample on it.
RUN_SAMPLE = "run_sample"


@require_GET
@user_page
def home(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Redirect to the role's first page, a pending invitation, or the form for a first organization."""
    if actor.organization_id is None and (tokens := selectors.invitation_tokens_of(actor)):
        return redirect("console:invitation", tokens[0])
    if actor.organization_id is None:
        auth.raise_unmet_requirement(request)
        return redirect("console:organization_new")
    if actor.sees_only_tasks:
        return redirect("console:tasks")
    return redirect("console:usage" if actor.permissions == permissions_of(Role.BILLING) else "console:clusters")


@require_http_methods(["GET", "POST"])
@user_page
def organization_new(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Create an organization and switch to it. A newcomer can get a first cluster with it."""
    if getattr(request.user, "closes_at", None):
        return redirect("console:account_close")
    form = OrganizationForm(request.POST or None)
    # An account from company sign-in has seen no sign-up form.
    if (rules := find_rules()) and getattr(request.user, "terms_version", "") != rules.terms_version:
        form.fields["terms_version"] = TermsField(rules)
    if form.is_valid():
        if version := form.cleaned_data.get("terms_version"):
            accept_for_account(actor=replace(actor, organization_id=None), version=version)
        create = partial(
            services.create_organization,
            actor=actor,
            name=form.cleaned_data["name"],
            count_free=count_free_organizations,
        )
        if organization := call_service(form, create):
            auth.switch_organization(request, organization.pk)
            first_page = reverse("console:clusters")
            if RUN_SAMPLE in request.POST:
                member = auth.act_in(request, organization.pk)
                first_page = create_first_cluster(request, member, organization.name)
            return redirect(route_through_checkout(actor, first_page))
    invitations = {token: selectors.presented_invitation(token) for token in selectors.invitation_tokens_of(actor)}
    context = {"form": form, "invitations": invitations, "is_first": not selectors.organizations_of(actor)}
    return render(request, "console/organization_new.html", context, status=status_of(form))


@require_POST
@user_page
def organization_switch(request: HttpRequest, _actor: Actor) -> HttpResponse:
    """Switch to another organization."""
    try:
        auth.switch_organization(request, UUID(request.POST.get("organization", "")))
    except ValueError:
        messages.error(request, "Unknown organization. Choose one from the list.")
    return redirect("console:home")


@require_GET
@no_store
def invitation(request: HttpRequest, token: str) -> HttpResponse:
    """Show an invitation, with or without sign-in. This changes nothing, because mail scanners follow links."""
    is_own = request.user.is_authenticated and token in selectors.invitation_tokens_of(
        auth.actor_of(request), has_link=True
    )
    detail = selectors.presented_invitation(token)
    is_stand_in = find_stand_in(detail.email, request.user.pk) is not None
    context = {
        "invitation": detail,
        "is_own": is_own or is_stand_in,
        "is_stand_in": is_stand_in,
        "has_earlier_holder": has_earlier_holder(detail.email),
        "refusal": sign_up.refusal(detail.email, is_invited=True),
    }
    return render(request, "console/invitation.html", context)


@require_POST
@no_store
@user_page
def invitation_accept(request: HttpRequest, actor: Actor, token: str) -> HttpResponse:
    """Accept an invitation and switch to its organization."""
    try:
        organization = services.accept_invitation(actor=actor, token=token, member_limit=member_limit)
    except NotFound:
        raise
    except ControlPlaneError as error:
        messages.error(request, error.message)
        return redirect("console:invitation", token)
    auth.switch_organization(request, organization.pk)
    messages.success(request, f"Welcome to {organization.name}.")
    return redirect("console:home")


@require_POST
@user_page
def session_end(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Sign out of one other browser."""
    form = SessionForm(request.POST)
    if form.is_valid():
        end_session(actor=actor, session_id=form.cleaned_data["session"])
    return redirect("usersessions_list")
