"""Company sign-in: the round trip to the provider, and the account that it leads to."""

from __future__ import annotations

import logging
import re
import secrets
from http import HTTPStatus
from typing import Any, cast
from urllib.parse import urlencode

from allauth.core.exceptions import ImmediateHttpResponse
from allauth.socialaccount.adapter import DefaultSocialAccountAdapter, get_adapter
from allauth.socialaccount.helpers import complete_social_login
from allauth.socialaccount.models import SocialApp, SocialLogin
from allauth.socialaccount.providers.base.constants import AuthProcess
from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from common.errors import Conflict, NotPermitted
from tenants.auth import actor_for, sign_up
from tenants.auth.accounts import refusal_page
from tenants.auth.oidc_provider import fetch_claims, make_client
from tenants.federation.oidc_client import CodeRefused, ProtocolError
from tenants.models import User
from tenants.outbound import OutboundFailed
from tenants.recovery import may_recover
from tenants.services import accounts, sign_in_outages
from tenants.services.federation.account_addresses import follow_provider
from tenants.services.invitations import create_next_holder

log = logging.getLogger(__name__)

PROVIDER_ID = "company"


def start(request: HttpRequest, target: str | None) -> HttpResponse:
    """Redirect to the provider, and afterwards to `target`. The visitor can choose no other parameter."""
    try:
        client = make_client()
    except ProtocolError as error:
        sign_in_outages.record_failure()
        return _failure_page(request, str(error), target)
    provider = get_adapter().get_provider(request, PROVIDER_ID)
    verifier = secrets.token_urlsafe(64)
    state = provider.stash_redirect_state(request, AuthProcess.LOGIN, target, pkce_code_verifier=verifier)
    url = client.endpoints["authorization"]
    separator = "&" if "?" in url else "?"
    return HttpResponseRedirect(url + separator + urlencode(client.build_request(state=state, verifier=verifier)))


def finish(request: HttpRequest) -> HttpResponse:
    """Handle the provider's answer. It works once, and only in the browser that has started the sign-in."""
    provider = get_adapter().get_provider(request, PROVIDER_ID)
    try:
        state = provider.unstash_redirect_state(request, request.GET.get("state", ""))
    except PermissionDenied:
        explanation = (
            "The sign-in took more than ten minutes, was already used, or began in another browser. Try again."
        )
        return refusal_page(request, "This sign-in has expired", explanation, status=HTTPStatus.BAD_REQUEST)
    target = state.get("next")
    if request.GET.get("error") == "access_denied":
        explanation = (
            f"The sign-in with {provider.name} was cancelled or denied. Try again, or ask your company's "
            "administrators for access to Flowplane."
        )
        return refusal_page(request, "You are not signed in", explanation, target=target)
    if "error" in request.GET or "code" not in request.GET:
        return _failure_page(request, f"The provider says {request.GET.get('error', '')[:64]!r}.", target)
    try:
        claims = fetch_claims(request.GET["code"], state["pkce_code_verifier"])
    except (ProtocolError, OutboundFailed) as error:
        if sign_in_outages.is_outage(error):
            sign_in_outages.record_failure()
        return _failure_page(request, _describe(error), target)
    except NotPermitted as error:
        return refusal_page(request, "You cannot sign in", error.message)
    sign_in_outages.record_success()
    login = provider.sociallogin_from_response(request, claims)
    login.state = state
    response: HttpResponse = complete_social_login(request, login)
    return response


class CompanyAccountAdapter(DefaultSocialAccountAdapter):
    """Configures allauth's provider from the settings, and decides whose account a sign-in opens."""

    def list_apps(self, request: HttpRequest, provider: Any = None, client_id: Any = None) -> list[SocialApp]:
        """Return the configured provider. Rows in allauth's table of providers are ignored."""
        oidc = settings.SIGN_IN.oidc
        if oidc is None:
            return []
        options = {"issuer": oidc.issuer}
        client = {"name": oidc.name, "client_id": oidc.client_id}
        return [SocialApp(provider="openid_connect", provider_id=PROVIDER_ID, settings=options, **client)]

    def pre_social_login(self, request: HttpRequest, sociallogin: SocialLogin) -> None:
        """Link an identity that signs in for the first time to its account, and follow a known one's address."""
        if sociallogin.is_existing:
            _follow_address(request, sociallogin)
            return
        try:
            with transaction.atomic():
                address = _verified_address(sociallogin)
                user = _account_of(request, address, sociallogin.state.get("next") or "")
                identity = accounts.link_identity(
                    actor=actor_for(request, user), user=user, provider=PROVIDER_ID, uid=sociallogin.account.uid
                )
        except (NotPermitted, Conflict) as error:
            page = refusal_page(request, "You cannot sign in", error.message, target=sociallogin.state.get("next"))
            raise ImmediateHttpResponse(page) from error
        sociallogin.user, sociallogin.account = identity.user, identity


def _follow_address(request: HttpRequest, login: SocialLogin) -> None:
    user = cast(User, login.user)
    for address in login.email_addresses:
        if address.verified and user.is_active:
            is_accepted = not sign_up.address_refusal(address.email)
            follow_provider(actor=actor_for(request, user), user=user, address=address.email, is_accepted=is_accepted)


def _verified_address(login: SocialLogin) -> str:
    if not login.email_addresses:
        raise NotPermitted(
            "Your company's sign-in provider sent no valid e-mail address, and every account needs one. Ask its "
            "administrators to add your address and to share it with Flowplane."
        )
    (address,) = login.email_addresses
    if not address.verified:
        log.warning(
            "company sign-in failed: no email_verified. If that is usual, set FLOWPLANE_OIDC_TRUSTED_DOMAINS, and if "
            "the provider sends false, FLOWPLANE_OIDC_TRUST_UNVERIFIED too"
        )
        raise NotPermitted(
            f"Your company's sign-in provider does not confirm that {address.email} is yours. Verify it there. If you "
            "cannot, tell an operator."
        )
    return str(address.email)


def _account_of(request: HttpRequest, address: str, target: str) -> User:
    """Return the account to link. A further address is easy to add and remove unnoticed, and the link would stay."""
    if (token := sign_up.next_holders_token(target, address)) and not sign_up.refusal(address, is_invited=True):
        user = create_next_holder(token=token)
        sign_up.record_creation(request, user)
        return user
    user = accounts.find_owner(address=address) or _sign_up(request, address)
    if user.email.lower() != address:
        raise NotPermitted(
            f"{address} belongs to an account, but is not its primary address. Sign in to that account another way, "
            "then make the address primary or remove it. If you cannot, ask an operator for help."
        )
    if not may_recover(user, address):
        raise NotPermitted(
            f"The account of its previous holder still has {address}. "
            "Open the link of an invitation to get your own account, or ask an operator for help."
        )
    return user


def _sign_up(request: HttpRequest, address: str) -> User:
    """Create the account, then apply the rules: only the owner of an address can see its invitations."""
    user = accounts.claim_address(address=address)
    if not user.is_staff and (refusal := sign_up.refusal(address, is_invited=sign_up.has_invitation(request, user))):
        raise NotPermitted(f"{address} has no account. {refusal}")
    sign_up.record_creation(request, user)
    return user


def _describe(error: Exception) -> str:
    """Return the reason for the log. Of the token endpoint's response, which may hold tokens, keep only the code."""
    if not isinstance(error, CodeRefused):
        return str(error)
    code = str(error)
    if not re.fullmatch(r"\w+", code):
        code = "no"
    return f"The token endpoint says {code}. Check FLOWPLANE_OIDC_CLIENT_ID and FLOWPLANE_OIDC_CLIENT_SECRET."


def _failure_page(request: HttpRequest, reason: str, target: str | None) -> HttpResponse:
    log.warning("company sign-in failed: %s", reason)
    explanation = (
        "The provider did not answer, or did not accept Flowplane's request. Running clusters are not affected. "
        "Try again in a minute. If it fails again, tell an operator: the web process has logged the reason."
    )
    heading = "Company sign-in is unavailable"
    return refusal_page(request, heading, explanation, status=HTTPStatus.SERVICE_UNAVAILABLE, target=target)
