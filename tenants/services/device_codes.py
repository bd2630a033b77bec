"""How a login begins (RFC 8628): a device shows a code, and a member confirms it in the console.

A request belongs to nobody until then, so it waits in the sign-in cache.
"""

from __future__ import annotations

import hmac
import re
import secrets
import unicodedata
from collections.abc import Collection
from dataclasses import asdict, dataclass
from datetime import timedelta

from django.core.cache import cache, caches
from django.db import transaction
from django.db.models.functions import Now

from common.errors import EntitlementExceeded, InvalidRequest, NotPermitted
from tenants import audit, tokens
from tenants.actor import Actor
from tenants.errors import InvalidScope
from tenants.models import Login, User
from tenants.roles import ADMIN_SCOPES, API_SCOPES, Permission
from tenants.selectors import own_membership
from tenants.services import logins
from tenants.services.organizations import lock_member
from tenants.tokens.issuing import without_neutral

CODE_SECONDS = 600
POLL_SECONDS = 5
MAX_LOGINS = 20
MAX_GUESSES = 10
# With these, somebody who has talked a member into confirming a code could keep their access.
_ONLY_ON_REQUEST = ADMIN_SCOPES | {Permission.WEBHOOKS_WRITE}
# No vowels, so no words, and nothing that looks like a digit.
_LETTERS = "BCDFGHJKLMNPQRSTVWXZ"
_UNUSABLE = "This code is wrong, has expired or was already used. Check it, or log in again for a new one."


class AuthorizationPending(InvalidRequest):
    """Nobody has confirmed or denied the device's login yet."""

    code = "authorization_pending"


class SlowDown(AuthorizationPending):
    """The device polls too often."""

    code = "slow_down"


class AccessDenied(InvalidRequest):
    """The member has denied the device's login."""

    code = "access_denied"


class ExpiredCode(InvalidRequest):
    """The device code is unknown or too old."""

    code = "expired_token"


@dataclass(frozen=True, slots=True)
class DeviceRequest:
    """What a device has asked for."""

    user_code: str
    scopes: list[str]
    source_address: str
    family_digest: str


def start(*, scopes: Collection[str], source_address: str) -> tuple[str, str]:
    """Return a new device code and its user code. Raises `InvalidScope`."""
    requested = without_neutral(scopes) or {it.value for it in API_SCOPES - _ONLY_ON_REQUEST}
    if not requested <= API_SCOPES:
        raise InvalidScope(f"Choose from these scopes, separated by spaces: {' '.join(sorted(API_SCOPES))}")
    while True:
        user_code = "-".join("".join(secrets.choice(_LETTERS) for _ in range(4)) for _ in range(2))
        device_code = f"{user_code}.{tokens.random_text(40)}"
        request = DeviceRequest(user_code, sorted(requested), source_address, tokens.digest(_family_of(device_code)))
        if cache.add(_key_of(user_code), asdict(request), CODE_SECONDS):
            return device_code, user_code


def find_request(actor: Actor, user_code: str) -> DeviceRequest:
    """Return the unanswered request of a typed code. The caller must commit after `InvalidRequest` too."""
    # The lock makes parallel guesses count.
    User.objects.select_for_update(no_key=True).get(pk=actor.principal_id)
    guesses = cache.get(counter := f"device-guesses:{actor.principal_id}", 0)
    if guesses >= MAX_GUESSES:
        raise InvalidRequest("You have entered too many wrong codes. Try again in ten minutes.", field="user_code")
    stored = cache.get(_key_of(user_code))
    if stored is None or cache.get(f"device-answer:{stored['family_digest']}") is not None:
        cache.set(counter, guesses + 1, CODE_SECONDS)
        raise InvalidRequest(_UNUSABLE, field="user_code")
    return DeviceRequest(**stored)


@transaction.atomic
def confirm(*, actor: Actor, request: DeviceRequest, subject_digest: str = "", factor_id: int | None = None) -> Login:
    """Create the device's login. The last two arguments say how the member has signed in."""
    actor.require(Permission.MEMBERS_READ)
    if (actor.permissions | actor.withheld).isdisjoint(request.scopes):
        raise NotPermitted("Your role in this organization has none of these scopes.")
    membership = lock_member(actor, own_membership(actor).pk)
    # A login records no proof of a company address, so the gate would refuse its first request.
    if membership.is_account_unconfirmed and not subject_digest:
        raise NotPermitted(
            "Your account is unconfirmed, so a command-line login needs company sign-in. "
            "That ends when the owner has reviewed the account on the page Members."
        )
    if Login.objects.filter(membership=membership, expires_at__gt=Now()).count() >= MAX_LOGINS:
        raise EntitlementExceeded(f"You have {MAX_LOGINS} logins already. Revoke one first.", limit=MAX_LOGINS)
    _answer(request, is_confirmed=True)
    login = Login.objects.create(
        organization_id=actor.organization,
        membership=membership,
        scopes=request.scopes,
        family_digest=request.family_digest,
        pepper_id=tokens.current_pepper_id(),
        source_address=request.source_address,
        subject_digest=subject_digest,
        factor_id=factor_id,
        expires_at=Now() + timedelta(seconds=CODE_SECONDS),
    )
    audit.record(actor, action="login.created", target=login, changes={"scopes": (None, request.scopes)})
    return login


def deny(*, request: DeviceRequest) -> None:
    """Refuse the device."""
    _answer(request, is_confirmed=False)


def poll(*, device_code: str) -> logins.LoginTokens:
    """Return the tokens, once. Raises `AuthorizationPending`, `AccessDenied`, `ExpiredCode` or `InvalidGrant`."""
    family, stored = _family_of(device_code), cache.get(_key_of(device_code.partition(".")[0]))
    family_digest = tokens.digest(family)
    if stored is None or not hmac.compare_digest(stored["family_digest"], family_digest):
        raise ExpiredCode("This code has expired, or is unknown. Log in again.")
    if is_confirmed := cache.get(f"device-answer:{family_digest}"):
        return logins.redeem_family(family)
    if is_confirmed is not None:
        raise AccessDenied("The login was denied in the console.")
    if not caches["requests"].add(f"device-poll:{family_digest}", 1, POLL_SECONDS - 1):
        raise SlowDown(f"Wait at least {POLL_SECONDS} s between requests.")
    raise AuthorizationPending("Nobody has confirmed the code yet.")


def _answer(request: DeviceRequest, *, is_confirmed: bool) -> None:
    if not cache.add(f"device-answer:{request.family_digest}", is_confirmed, CODE_SECONDS):
        raise InvalidRequest(_UNUSABLE)


def _key_of(user_code: str) -> str:
    return "device:" + tokens.digest(re.sub("[^A-Z0-9]", "", unicodedata.normalize("NFKC", user_code).upper()))


def _family_of(device_code: str) -> str:
    return logins.FAMILY_PREFIX + tokens.digest(f"family {device_code}")[:40]
