"""The pages on which a visitor signs in through an organization's identity provider."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlsplit
from uuid import UUID

from allauth.account.utils import get_next_redirect_url
from django import forms
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError
from console.views.common import no_store, status_of
from console.views.organization import member_limit
from tenants.auth import provider_sign_in
from tenants.federation.saml import build_metadata
from tenants.mail import INVITATION_PATH
from tenants.services.federation.identity_providers import blank_provider, presented_provider, providers_for


class AddressForm(forms.Form):
    """The sign-in form sends its address under this name."""

    login = forms.EmailField(label="Work e-mail address", widget=forms.EmailInput({"autocomplete": "email"}))


@require_http_methods(["GET", "POST"])
@no_store
def discover(request: HttpRequest) -> HttpResponse:
    """Find the providers for an address."""
    form = AddressForm(request.POST if request.POST.get("login") else None)
    if form.is_valid():
        if providers := providers_for(form.cleaned_data["login"]):
            return _offer(request, providers, get_next_redirect_url(request))
        form.add_error("login", "No organization has set up sign-in for this domain. Sign in with your password.")
    context = {"form": form, "next": get_next_redirect_url(request)}
    return render(request, "account/discover.html", context, status=status_of(form))


@require_GET
@no_store
def login(request: HttpRequest, organization_id: UUID) -> HttpResponse:
    """Offer one organization's provider."""
    return _offer(request, [_provider_of(organization_id)], get_next_redirect_url(request))


@csrf_exempt  # the attempt's state ties the answer to this browser
@require_http_methods(["GET", "POST"])
@no_store
def callback(request: HttpRequest, organization_id: UUID) -> HttpResponse:
    """Handle the provider's answer."""
    provider = _provider_of(organization_id)
    if (attempt := provider_sign_in.take_attempt(request, provider)) is None:
        return _offer(request, [provider], "", "This sign-in has expired, or did not begin here. Start it again.", 400)
    try:
        provider_sign_in.finish(request, provider, attempt, member_limit)
    except ControlPlaneError as error:
        return _offer(request, [provider], attempt.target, error.message, error.http_status)
    # The sign-in has accepted the organization's own invitation.
    return HttpResponseRedirect("/" if attempt.target.startswith(INVITATION_PATH) else attempt.target)


@require_GET
def metadata(_request: HttpRequest, organization_id: UUID) -> HttpResponse:
    """Serve Flowplane's SAML metadata. It follows from the address alone."""
    return HttpResponse(build_metadata(blank_provider(organization_id)), content_type="application/samlmetadata+xml")


def _provider_of(organization_id: UUID) -> Any:
    if (provider := presented_provider(organization_id)) is None:
        raise Http404
    return provider


def _offer(
    request: HttpRequest, providers: list[Any], target: str | None, refusal: str = "", status: int = 200
) -> HttpResponse:
    """Link to the providers. With a redirect, a stranger's link could sign the visitor in to the stranger's account."""
    attempts = {provider: provider_sign_in.Attempt(target or "/") for provider in providers}
    links = [(it.name, urlsplit(it.sign_in_url).hostname, attempt.url_at(it)) for it, attempt in attempts.items()]
    response = render(request, "account/providers.html", {"links": links, "refusal": refusal}, status=status)
    for provider, attempt in attempts.items():
        attempt.remember(provider, response)
    return response
