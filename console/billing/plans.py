"""The cards of the plans, for visitors and for an organization."""

from __future__ import annotations

from functools import partial

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods

from billing.plans import FREE
from billing.providers import has_provider
from billing.selectors.service import get_public_offer
from billing.services.terms_of_service import accept_terms
from console.billing.returns import purchase_url, read_origin
from console.views.common import call_and_redirect, organization_page
from provisioning.selectors import shop
from provisioning.services import buying, checkout
from tenants.actor import Actor
from tenants.auth import sign_up
from tenants.roles import Permission


@require_GET
def public_plans(request: HttpRequest) -> HttpResponse:
    """Show the plans, the seller, the terms and the address of support, without sign-in."""
    offer = get_public_offer()
    cards = [(card, _find_way_in(request, card.limits.slug)) for card in shop.list_public_cards(offer.plans)]
    context = {"offer": offer, "cards": cards, "takes_payments": has_provider()}
    return render(request, "console/billing/plans.html", context)


def _find_way_in(request: HttpRequest, plan: str) -> str:
    """Return where a card's button leads. Every organization starts on the free plan, which needs no checkout."""
    if request.user.is_authenticated:
        return reverse("console:plan") if plan == FREE.slug else reverse("console:plan_change", query={"plan": plan})
    entrance = "account_login" if sign_up.form_refusal(request) else "account_signup"
    if plan == FREE.slug:
        return reverse(entrance)
    return reverse(entrance, query={"next": reverse("console:plan_change", query={"plan": plan})})


@require_http_methods(["GET", "POST"])
@organization_page
def plan_page(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the organization's plan and the others. On POST, accept the terms."""
    if request.method == "POST":
        accept = partial(accept_terms, actor=actor, version=request.POST.get("terms_version", ""))
        return call_and_redirect(request, accept, "You have accepted the terms.", purchase_url(request, actor, "plan"))
    overview = buying.load_overview(actor)
    cards = [(card, purchase_url(request, actor, "plan_change", plan=card.limits.slug)) for card in overview.cards]
    own = next((card for card in overview.cards if card.limits.slug == overview.limits.slug), None)
    may_pay = {Permission.BILLING_READ, Permission.BILLING_WRITE} <= actor.permissions
    context = {
        "overview": overview,
        "cards": cards,
        "has_own_card": own is not None,
        "missing_step": checkout.find_missing_step(actor=actor, plan=own) if own and may_pay else "",
        "origin": read_origin(request),
    }
    return render(request, "console/billing/plan.html", context)
