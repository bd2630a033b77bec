"""The page that shows how an organization pays, with its card and its payments."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from billing.errors import ProviderUnavailable
from billing.selectors.charges import list_payments, load_payment_overview
from billing.services.collecting import cards, checkouts
from common.errors import Conflict
from console.navigation import organization_url
from console.views.common import call_and_redirect, organization_page
from provisioning.services import buying
from tenants.actor import Actor
from tenants.paging import parse_page


class _AfterCommit(HttpResponse):
    """Stands in for a response that takes long to make. Django calls `render` after the request's transaction."""

    def __init__(self, respond: Callable[[], HttpResponse]) -> None:
        super().__init__()
        self.render = respond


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
    return _AfterCommit(partial(_forward_to_stripe, request, actor, start))


@require_POST
@organization_page
def enter_card(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Send the browser to Stripe's page for a new card."""
    return _AfterCommit(partial(_forward_to_stripe, request, actor, cards.start_card_setup))


@require_POST
@organization_page
def remove_card(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Remove the card."""
    success = "The card is removed. Pay any further invoice with “Pay now”, or add a card."
    remove = partial(buying.remove_card, actor=actor)
    return call_and_redirect(request, remove, success, organization_url(actor, "billing_payment"))


def _forward_to_stripe(request: HttpRequest, actor: Actor, start: Callable[..., str]) -> HttpResponse:
    page = organization_url(actor, "billing_payment")
    try:
        url = start(actor=actor, return_url=f"{settings.PUBLIC_URL}{page}&from_stripe=1")
    except (Conflict, ProviderUnavailable) as error:
        messages.error(request, error.message)
        return redirect(page)
    # Browsers apply the policy's `form-action` to a redirect too, and Stripe's page may have a custom domain.
    response = render(request, "console/billing/to_stripe.html", {"url": url})
    response.headers["Refresh"] = f"0; url={url}"
    response.headers["Cache-Control"] = "no-store"
    return response
