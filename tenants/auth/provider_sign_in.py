"""The round trip to an organization's identity provider, and the confined session that it starts."""

from __future__ import annotations

import secrets
from dataclasses import asdict, dataclass, field
from datetime import timedelta
from functools import partial
from urllib.parse import urlencode, urlsplit

from allauth.usersessions.models import UserSession
from django.conf import settings
from django.contrib import auth
from django.contrib.auth.backends import BaseBackend
from django.core import signing
from django.core.cache import cache
from django.http import HttpRequest, HttpResponse

from common import pools
from common.errors import ControlPlaneError
from tenants.auth import ORGANIZATION_KEY, actor_for, gate, sign_up
from tenants.federation import oidc, saml
from tenants.federation.claims import address_in
from tenants.models import IdentityProvider, Membership, User
from tenants.services import sign_in_outages
from tenants.services.federation.admission import admit
from tenants.services.invitations import MemberLimit

# Without SCIM, this is how long a user keeps a session after the provider has disabled them.
SESSION_LIFETIME = timedelta(hours=12)
ATTEMPT_SECONDS = 900
_COOKIE = "sign_in_attempt"
_PROTOCOLS = {"oidc": oidc, "saml": saml}


class ConfinedBackend(BaseBackend):
    """Named in a provider's session, so that an earlier release, which would not confine it, sees no user."""

    def get_user(self, user_id: str) -> User | None:
        """Return the session's user."""
        return User.objects.filter(pk=user_id, is_active=True).first()


@dataclass(frozen=True, slots=True)
class Attempt:
    """One browser's sign-in. It has its own cookie, because a SAML provider's POST comes without the session's."""

    target: str
    state: str = field(default_factory=secrets.token_hex)

    def url_at(self, provider: IdentityProvider) -> str:
        """Return where the browser signs in."""
        query = urlencode(_PROTOCOLS[provider.protocol].build_request(provider, self.state))
        return f"{provider.sign_in_url}{'&' if '?' in provider.sign_in_url else '?'}{query}"

    def remember(self, provider: IdentityProvider, response: HttpResponse) -> None:
        """Let only this browser bring the answer, and only from this provider."""
        response.set_cookie(
            _COOKIE,
            signing.dumps(asdict(self), salt=str(provider.pk)),
            max_age=ATTEMPT_SECONDS,
            path=urlsplit(provider.callback_url).path,
            httponly=True,
            secure=settings.SESSION_COOKIE_SECURE,
            samesite="None" if settings.SESSION_COOKIE_SECURE else None,
        )


def take_attempt(request: HttpRequest, provider: IdentityProvider) -> Attempt | None:
    """Return the attempt that this browser has begun, once."""
    try:
        saved = signing.loads(request.COOKIES.get(_COOKIE, ""), salt=str(provider.pk), max_age=ATTEMPT_SECONDS)
    except signing.BadSignature:
        return None
    return Attempt(**saved) if cache.add(f"sign-in-attempt:{saved['state']}", True, ATTEMPT_SECONDS) else None


def finish(request: HttpRequest, provider: IdentityProvider, attempt: Attempt, member_limit: MemberLimit) -> None:
    """Check the provider's answer, and replace the browser's session. Raises `ControlPlaneError`."""
    pools.charge_to(provider.organization_id)
    answer = (request.POST or request.GET).dict()
    try:
        claims = _PROTOCOLS[provider.protocol].read_answer(provider, attempt.state, answer)
    except ControlPlaneError as error:
        if sign_in_outages.is_outage(error) or sign_in_outages.is_outage(error.__cause__):
            sign_in_outages.record_failure_of(provider)
        raise
    member = admit(
        provider=provider,
        claims=claims,
        # An organization's default role is its standing invitation.
        sign_up_refusal=sign_up.refusal(address_in(claims), is_invited=True),
        actor_for=partial(actor_for, request),
        member_limit=member_limit,
    )
    _start_session(request, member)


def _start_session(request: HttpRequest, member: Membership) -> None:
    auth.logout(request)
    auth.login(request, member.user, backend=f"{__name__}.{ConfinedBackend.__name__}")
    session, organization = request.session, str(member.organization_id)
    confined = gate.ProviderSession(membership_id=str(member.pk), subject_digest=member.subject_digest)
    session.update({gate.PROVIDER_SESSION_KEY: confined, ORGANIZATION_KEY: organization})
    session.set_expiry(SESSION_LIFETIME)
    UserSession.objects.create_from_request(request)
    UserSession.objects.filter(session_key=session.session_key).update(data={"organization": organization})
