"""The page that shows how an organization pays, with its card and its payments."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET, require_POST

from billing.selectors.charges import list_payments, load_payment_overview
from billing.services.collecting import cards, checkouts
from console.billing.to_stripe import forward_to_stripe
from console.navigation import organization_url
from console.views.common import call_and_redirect, organization_page
from provisioning.services import buying
from tenants.actor import Actor
from tenants.paging import parse_page


@require_GET
@organization_page
def payment_page(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the page. It polls during a charge, and after a visit to Stripe, whose event brings the new card."""
    overview = load_payment_overview(actor)
    payments = list_payments(actor, parse_page("", request.GET.get("cursor", "")))
    context = {
        "overview": overview,
        "payments": payments,
        "next_cursor": payments.next_cursor,
        "is_polled": overview.is_charging or "from_stripe" in request.GET,
    }
    return render(request, "console/billing/payment.html", context)


@require_POST
@organization_page
def pay_now(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Send the browser to Stripe's page for paying an invoice."""
    start = partial(checkouts.start_checkout, number=request.POST.get("invoice", ""))
    return _visit_stripe(request, actor, start)


@require_POST
@organization_page
def enter_card(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Send the browser to Stripe's page for a new card."""
    return _visit_stripe(request, actor, cards.start_card_setup)


@require_POST
@organization_page
def remove_card(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Remove the card."""
    success = "The card is removed. Pay any further invoice with “Pay now”, or add a card."
    remove = partial(buying.remove_card, actor=actor)
    return call_and_redirect(request, remove, success, organization_url(actor, "billing_payment"))


def _visit_stripe(request: HttpRequest, actor: Actor, start: Callable[..., str]) -> HttpResponse:
    page = organization_url(actor, "billing_payment")
    return forward_to_stripe(request, partial(start, actor=actor), page, return_url=f"{page}&from_stripe=1")
