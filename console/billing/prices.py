"""The organization's price list, where members also redeem coupons."""

from __future__ import annotations

from functools import partial

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from billing.entitlements import plan_of
from billing.selectors.prices import get_prices
from billing.services.prices.coupons import redeem_coupon
from console.views.common import call_service, organization_page, status_of
from provisioning.selectors.shop import load_size_range
from tenants.actor import Actor
from tenants.roles import Permission


class CouponForm(forms.Form):
    """The code of a coupon."""

    code = forms.CharField(label="Coupon code", widget=forms.TextInput({"autocomplete": "off"}))


@require_http_methods(["GET", "POST"])
@organization_page
def prices(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the prices that apply now. On POST, redeem a coupon."""
    if request.method == "POST":
        actor.require(Permission.BILLING_WRITE)
    form = CouponForm(request.POST or None)
    if form.is_valid():
        redeem = partial(redeem_coupon, actor=actor, code=form.cleaned_data["code"])
        if call_service(form, redeem):
            messages.success(request, "The coupon applies from now on.")
            return redirect("console:billing_prices")
    outlook, sizes = get_prices(actor), load_size_range(actor.organization, plan_of(actor.organization))
    context = {
        "current": outlook.current,
        "rules": sizes.list_prices(outlook.current),
        "increases": [(at, change.list_differences(sizes.names)) for at, change in outlook.increases.items()],
        "form": form,
        "may_redeem": Permission.BILLING_WRITE in actor.permissions,
    }
    return render(request, "console/billing/prices.html", context, status=status_of(form))
