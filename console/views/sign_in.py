"""The sign-in pages that allauth does not have."""

from __future__ import annotations

from allauth.account.utils import get_next_redirect_url
from django.contrib.auth.views import redirect_to_login
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET

from console.views.common import user_page
from tenants.actor import Actor
from tenants.auth import second_factor


@require_GET
@user_page
def operator_second_factor(request: HttpRequest, _actor: Actor) -> HttpResponse:
    """Ask an operator for their second factor, or lead them to set one up."""
    target = get_next_redirect_url(request) or reverse("admin:index")
    if not second_factor.is_missing(request):
        return redirect(target)
    if second_factor.can_be_shown(request):
        return redirect_to_login(target, "mfa_reauthenticate")
    return render(request, "account/operator_second_factor.html")
