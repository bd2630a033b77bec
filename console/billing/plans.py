"""The public page with the plans, and the pages on which an owner changes the plan and accepts the terms."""

from __future__ import annotations

from functools import partial

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods

from billing.providers import has_provider
from billing.selectors.service import get_public_offer
from billing.selectors.sizes import load_size_names
from billing.services.terms_of_service import accept_terms
from console.forms.terms import TermsField
from console.navigation import organization_url
from console.previews import ShownPreview
from console.views.common import call_and_redirect, call_service, organization_page, status_of
from provisioning.services import buying
from tenants.actor import Actor
from tenants.roles import Permission


@require_GET
def public_plans(request: HttpRequest) -> HttpResponse:
    """Show the plans, the seller, the terms and the address of support, without sign-in."""
    return render(
        request, "console/billing/plans.html", {"offer": get_public_offer(), "takes_payments": has_provider()}
    )


@require_http_methods(["GET", "POST"])
@organization_page
def plan_page(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the organization's plan and the others. On POST, accept the terms."""
    if request.method == "POST":
        accept = partial(accept_terms, actor=actor, version=request.POST.get("terms_version", ""))
        return call_and_redirect(request, accept, "You have accepted the terms.", organization_url(actor, "plan"))
    return render(request, "console/billing/plan.html", {"overview": buying.load_overview(actor)})


@require_http_methods(["GET", "POST"])
@organization_page
def plan_change(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show what another plan would cost and allow. On POST, change to it."""
    is_post = request.method == "POST"
    actor.require(Permission.PLAN_WRITE if is_post else Permission.BILLING_READ)
    overview = buying.load_overview(actor)
    slug = request.POST.get("plan") or request.GET.get("plan", "")
    if slug in ("", overview.limits.slug):
        return redirect(organization_url(actor, "plan"))
    form = forms.Form(request.POST if is_post else None)
    if overview.must_accept:
        form.fields["terms_version"] = TermsField(overview.rules)
    preview = buying.preview_plan(actor=actor, plan=slug)
    shown = ShownPreview.of([slug, preview.quote, preview.monthly_after])

    def change_as_shown() -> buying.PlanPreview:
        shown.require(request)
        return buying.change_plan(actor=actor, plan=slug, quote=preview.quote, **form.cleaned_data)

    if form.is_valid() and (done := call_service(form, change_as_shown)):
        messages.success(request, f"Your plan is now {done.target.plan.name}.")
        return redirect(organization_url(actor, "plan"))
    context = {
        "form": form,
        "preview": preview,
        "shown": shown,
        "differences": preview.prices.list_differences(load_size_names()),
        "refusal": buying.find_refusal(actor=actor, plan=slug),
    }
    return render(request, "console/billing/plan_change.html", context, status=status_of(form))
