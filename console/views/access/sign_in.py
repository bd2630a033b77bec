"""The sign-in pages that allauth does not have."""

from __future__ import annotations

from allauth.account.utils import get_next_redirect_url
from django.conf import settings
from django.contrib.auth.views import redirect_to_login
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_GET

from console.views.common import no_store, user_page
from tenants.actor import Actor
from tenants.auth import oidc, second_factor


@require_GET
@user_page
def operator_second_factor(request: HttpRequest, _actor: Actor) -> HttpResponse:
    """Ask an operator for their second factor, or lead them to set one up."""
    target = get_next_redirect_url(request) or reverse("admin:index")
    if not second_factor.is_missing(request):
        return HttpResponseRedirect(target)
    if second_factor.can_be_shown(request):
        return redirect_to_login(target, "mfa_reauthenticate")
    if second_factor.needs_new_sign_in(request):
        return render(
            request,
            "account/operator_sign_in_again.html",
            {"next": target, "has_provider": settings.SIGN_IN.oidc is not None},
        )
    return render(request, "account/operator_second_factor.html")


@require_GET
@user_page
def member_second_factor(request: HttpRequest, _actor: Actor) -> HttpResponse:
    """Ask a member for their second factor, or lead them to set one up."""
    target = get_next_redirect_url(request) or "/"
    if second_factor.shown_factors(request).exists():
        return HttpResponseRedirect(target)
    if second_factor.has_factor(request):
        return redirect_to_login(target, "mfa_reauthenticate")
    return render(request, "account/member_second_factor.html")


@require_GET
@no_store
def oidc_login(request: HttpRequest) -> HttpResponse:
    """Start company sign-in. A foreign link can at most sign visitors in as themselves."""
    _require_provider()
    target = get_next_redirect_url(request)
    if request.user.is_authenticated and not second_factor.needs_new_sign_in(request):
        return HttpResponseRedirect(target or "/")
    return oidc.start(request, target)


@require_GET
@no_store
def oidc_callback(request: HttpRequest) -> HttpResponse:
    """Finish company sign-in."""
    _require_provider()
    return oidc.finish(request)


def _require_provider() -> None:
    if settings.SIGN_IN.oidc is None:
        raise Http404
