"""The checkout: one page with the steps address, card and confirmation."""

from __future__ import annotations

from functools import partial

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from billing.providers import has_provider
from billing.services.accounts import change_details
from billing.services.collecting import cards
from common.errors import InvalidRequest
from console.billing.details import AddressForm
from console.billing.returns import purchase_url, read_origin
from console.billing.to_stripe import forward_to_stripe
from console.chosen_plan import remembering_plan
from console.forms.terms import TermsField
from console.previews import ShownPreview
from console.views.common import call_service, organization_page, status_of
from provisioning.services import buying
from provisioning.services.checkout import Checkout, load_checkout
from tenants.actor import Actor
from tenants.roles import Permission


@require_http_methods(["GET", "POST"])
@remembering_plan
@organization_page
def plan_change(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the first step that is not done. On POST, change to the plan at the price that the page showed."""
    is_post = request.method == "POST"
    actor.require(Permission.PLAN_WRITE if is_post else Permission.BILLING_READ)
    checkout = _find_checkout(request, actor)
    if checkout is None:
        return redirect(purchase_url(request, actor, "plan"))
    plan = checkout.preview.limits_after
    if checkout.keeps_plan and checkout.step == "confirmation":
        has_new_card = request.GET.get("card") == "entered"
        return _finish(request, actor, "The card is added." if has_new_card else f"Your plan is {plan.name}.")
    form = forms.Form(request.POST if is_post else None)
    if checkout.must_accept:
        form.fields["terms_version"] = TermsField(checkout.rules)

    @transaction.atomic
    def change_as_shown() -> buying.PlanPreview:
        # Only the service's own preview is made under the organization's lock, so it is checked afterwards.
        done = buying.change_plan(actor=actor, plan=plan.slug, **form.cleaned_data)
        if done.limits_before.slug != plan.slug:
            _identify(done, checkout).require(request)
        return done

    if form.is_valid() and call_service(form, change_as_shown) is not None:
        return _finish(request, actor, f"Your plan is now {plan.name}. A mail confirms the change.")
    return _show(request, actor, checkout, checkout.step, form)


@require_http_methods(["GET", "POST"])
@organization_page
def plan_address(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the step with the billing address. On POST, save it, and go on to Stripe if the card is missing."""
    actor.require(Permission.BILLING_WRITE)
    checkout = _find_checkout(request, actor)
    if checkout is None:
        return redirect(purchase_url(request, actor, "plan"))
    form = AddressForm(request.POST or None, checkout.account.row)
    saved = None
    if form.is_valid():
        saved = call_service(form, partial(change_details, actor=actor, details=form.cleaned_data))
    if saved is not None:
        if checkout.needs_card:
            return _forward_for_card(request, actor, checkout)
        return redirect(_step_url(request, actor, checkout, "plan_change"))
    return _show(request, actor, checkout, "address", form)


@require_http_methods(["GET", "POST"])
@organization_page
def plan_card(request: HttpRequest, actor: Actor) -> HttpResponse:
    """On POST, send the browser to Stripe's page for a card. Stripe sends it back here once it has accepted one."""
    actor.require(Permission.BILLING_WRITE)
    checkout = _find_checkout(request, actor)
    if checkout is None:
        return redirect(purchase_url(request, actor, "plan"))
    if request.method == "GET":
        cards.request_card_check(actor=actor)
        return redirect(_step_url(request, actor, checkout, "plan_change", card="entered"))
    if checkout.needs_card:
        return _forward_for_card(request, actor, checkout)
    return redirect(_step_url(request, actor, checkout, "plan_change"))


def _find_checkout(request: HttpRequest, actor: Actor) -> Checkout | None:
    plan = request.POST.get("plan") or request.GET.get("plan", "")
    if not plan:
        return None
    try:
        return load_checkout(actor=actor, plan=plan)
    except InvalidRequest:
        messages.error(request, "That plan is not offered to this organization, so your plan stays as it is.")
        return None


def _identify(preview: buying.PlanPreview, checkout: Checkout) -> ShownPreview:
    """Identify an offer by the plan that it replaces, and by all that it allows and costs."""
    increases = [(at, change.differences) for at, change in preview.target.increases.items()]
    costs = [preview.prices.currency, preview.quote, preview.monthly_after, checkout.account.tax, increases]
    return ShownPreview.of([preview.limits_before.slug, preview.limits_after, costs])


def _step_url(request: HttpRequest, actor: Actor, checkout: Checkout, page: str, **query: str) -> str:
    return purchase_url(request, actor, page, plan=checkout.preview.limits_after.slug, **query)


def _forward_for_card(request: HttpRequest, actor: Actor, checkout: Checkout) -> HttpResponse:
    url = partial(_step_url, request, actor, checkout)
    start = partial(cards.start_card_setup, actor=actor)
    return forward_to_stripe(
        request, start, url("plan_change"), return_url=url("plan_card"), cancel_url=url("plan_change", card="none")
    )


def _find_last_page(request: HttpRequest, actor: Actor) -> str:
    return read_origin(request) or purchase_url(request, actor, "plan")


def _finish(request: HttpRequest, actor: Actor, message: str) -> HttpResponse:
    messages.success(request, message)
    if "HX-Request" in request.headers:
        # A poll would follow a redirect itself, and use up the message.
        return HttpResponse(headers={"HX-Redirect": _find_last_page(request, actor)})
    return redirect(_find_last_page(request, actor))


def _show(request: HttpRequest, actor: Actor, checkout: Checkout, step: str, form: forms.Form) -> HttpResponse:
    url = partial(_step_url, request, actor, checkout)
    context = {
        "checkout": checkout,
        "step": step,
        "form": form,
        "address_form": form if isinstance(form, AddressForm) else AddressForm(None, checkout.account.row),
        "shown": _identify(checkout.preview, checkout),
        "rules": checkout.sizes.list_prices(checkout.preview.target.current),
        "card_visit": request.GET.get("card", "") if step == "card" else "",
        "takes_payments": has_provider(),
        "urls": {"address": url("plan_address"), "card": url("plan_card"), "confirmation": url("plan_change")},
        "origin": read_origin(request),
        "last_page": _find_last_page(request, actor),
    }
    return render(request, "console/billing/checkout.html", context, status=status_of(form))
