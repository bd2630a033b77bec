"""The second factor that operators and some members must show. It belongs to the session, not to the account."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from allauth.account.authentication import get_authentication_records
from allauth.mfa.models import Authenticator
from allauth.mfa.signals import authenticator_added
from django.conf import settings
from django.contrib.auth.views import redirect_to_login
from django.db import transaction
from django.db.models import QuerySet
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase

from tenants.models import Membership, User
from tenants.models.users import second_factors_of
from tenants.scoping import scope

ADDED_FACTOR_KEY = "added_second_factor_id"
RECENT_SIGN_IN_SECONDS = 300
# The account pages that a session may use before it has shown the factor.
_OPEN_PAGES = frozenset({"account_logout", "mfa_reauthenticate", "mfa_reauthenticate_webauthn"})


def is_missing(request: HttpRequest) -> bool:
    """Return whether this is an operator's session that has shown none of the account's present factors."""
    user = request.user
    if not (settings.SIGN_IN.operators_need_mfa and isinstance(user, User) and user.is_staff):
        return False
    return not shown_factors(request).exists()


def shown_factors(request: HttpRequest) -> QuerySet[Authenticator]:
    """Return those of the account's present factors that this session has shown."""
    user = request.user
    if not isinstance(user, User):
        return Authenticator.objects.none()
    shown = [record.get("id") for record in get_authentication_records(request, user) if record["method"] == "mfa"]
    ids = [it for it in (*shown, request.session.get(ADDED_FACTOR_KEY)) if it]
    return Authenticator.objects.filter(user=user, pk__in=ids) if ids else Authenticator.objects.none()


def has_factor(request: HttpRequest) -> bool:
    """Return whether the session's account has a factor."""
    return request.user.is_authenticated and second_factors_of(request.user.pk).exists()


def can_be_shown(request: HttpRequest) -> bool:
    """Return whether an operator's factor is missing although the account has one."""
    return is_missing(request) and has_factor(request)


def is_owed_to_organization(request: HttpRequest) -> bool:
    """Return whether the session has not shown the account's factor, which one of its organizations requires."""
    if not (settings.SIGN_IN.has_mfa and has_factor(request)) or shown_factors(request).exists():
        return False
    with transaction.atomic():
        scope(user_id=request.user.pk)
        return Membership.objects.filter(user=request.user.pk, organization__requires_second_factor=True).exists()


def needs_new_sign_in(request: HttpRequest) -> bool:
    """Return whether an operator without a password must sign in at the provider before setting up a first factor.

    allauth asks for the password or a factor at this point, and for nothing if the account has neither.
    """
    user = request.user
    if not isinstance(user, User) or user.has_usable_password() or not is_missing(request) or can_be_shown(request):
        return False
    return not any(
        record["method"] == "socialaccount" and time.time() - record["at"] < RECENT_SIGN_IN_SECONDS
        for record in get_authentication_records(request, user)
    )


def ask_for_it(target: str) -> HttpResponse:
    """Redirect to the page that asks for the factor or its set-up, and from there to `target`."""
    return redirect_to_login(target, "operator_second_factor")


class SecondFactorMiddleware:
    """Closes the account pages to a session that needs the factor and began without it.

    With the password alone, such a session could otherwise read the recovery codes or replace the factor. If the
    account has neither, the session alone could set a password or a factor, or add an address for a password reset.
    """

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Pass the request on. The check needs the resolved view."""
        return self._get_response(request)

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *_: Any) -> HttpResponse | None:
        """Ask for the factor before any of allauth's pages."""
        page = request.resolver_match.url_name if request.resolver_match else None
        is_guarded = _is_from_allauth(view) and page not in _OPEN_PAGES
        if is_guarded and (can_be_shown(request) or needs_new_sign_in(request)):
            return ask_for_it(request.get_full_path())
        if is_guarded and is_owed_to_organization(request):
            return redirect_to_login(request.get_full_path(), "member_second_factor")
        return None


def _is_from_allauth(view: Callable[..., Any]) -> bool:
    """A page that extends one of allauth's needs the same guard."""
    origins = view.view_class.__mro__ if hasattr(view, "view_class") else (view,)
    return any(it.__module__.startswith("allauth.") for it in origins)


@receiver(authenticator_added)
def _accept_added_factor(request: HttpRequest, authenticator: Authenticator, **_: Any) -> None:
    """Count the set-up as showing the factor: it needed a code from the app, or the key itself."""
    if authenticator.type != Authenticator.Type.RECOVERY_CODES:
        request.session[ADDED_FACTOR_KEY] = authenticator.pk
