"""Refreshes, lists and ends logins."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from common.errors import NotFound
from tenants import audit, tokens
from tenants.actor import SYSTEM, Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.errors import InvalidGrant, InvalidScope, InvalidToken, UnsupportedTokenType
from tenants.models import Login
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission
from tenants.scoping import scope
from tenants.tokens.issuing import without_neutral
from tenants.tokens.logins import ENDED, LOGIN_CLIENT_ID, issue_login_token, load_login
from tenants.tokens.verifying import verified_claims

FAMILY_PREFIX = "fpr_"
MAX_IDLE = timedelta(days=7)
MAX_AGE = timedelta(days=30)
# Without SCIM, only the next sign-in tells whether the identity provider still admits the member.
MAX_AGE_BY_PROVIDER = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class LoginTokens:
    """What a device gets."""

    access: tokens.IssuedToken
    refresh_token: str = field(repr=False)
    organization_id: UUID
    organization_name: str


def redeem_family(family: str) -> LoginTokens:
    """Return the first tokens of a confirmed login. Needs a transaction. Raises `InvalidGrant`."""
    login = _lock_family(family)
    if login is None or login.refresh_digest:
        raise InvalidGrant("This code was already used, or its login was revoked. Log in again.")
    return _rotate(login, family, login.scopes)


def refresh(
    *, refresh_token: str, scopes: Collection[str], source_address: str, throttle: Callable[[str], None]
) -> LoginTokens:
    """Replace a refresh token. A stale one ends its login, so the caller must commit after `InvalidGrant` too."""
    family = refresh_token.partition(".")[0]
    if (login := _lock_family(family)) is None:
        raise InvalidGrant(ENDED)
    presented = tokens.digest(refresh_token)
    if not any(tokens.is_digest_of(refresh_token, it) for it in (login.refresh_digest, login.previous_digest)):
        _end_and_record(replace(SYSTEM, source_address=source_address), login, action="login.reuse_detected")
        raise InvalidGrant(
            "This refresh token was used before, so a copy may exist. The login has ended. Log in again."
        )
    throttle(str(login.pk))
    requested = without_neutral(scopes)
    if not requested <= set(login.scopes):
        raise InvalidScope(f"This login has only these scopes: {' '.join(login.scopes)}")
    login.source_address, login.previous_digest = source_address, presented
    return _rotate(login, family, sorted(requested or login.scopes))


@transaction.atomic
def revoke_token(*, token: str, source_address: str) -> None:
    """End the login of a refresh token or an access token, if there is one. Raises `UnsupportedTokenType`."""
    login = _lock_family(token.partition(".")[0]) if token.startswith(FAMILY_PREFIX) else _find_by_access_token(token)
    if login:
        user = login.membership.user
        actor = Actor(PrincipalKind.PERSON, str(user.pk), user.email, source_address=source_address)
        _end_and_record(actor, login, action="login.revoked")


def list_logins(actor: Actor, page: Page) -> Slice[Login]:
    """Return the actor's own logins, or everybody's if it manages members. One query."""
    return slice_newest_first(_visible(actor), page)


def get_login(actor: Actor, login_id: UUID) -> Login:
    """Return one of `list_logins`. Raises `NotFound`."""
    if (login := _visible(actor).filter(pk=login_id).first()) is None:
        raise NotFound("There is no such login. It may have ended.")
    return login


@transaction.atomic
def revoke_login(*, actor: Actor, login_id: UUID) -> None:
    """End one of `list_logins`, from its next request."""
    _end_and_record(actor, get_login(actor, login_id), action="login.revoked")


def _visible(actor: Actor) -> QuerySet[Login]:
    actor.require(Permission.MEMBERS_READ)
    rows = Login.objects.for_organization(actor.organization).filter(expires_at__gt=Now())
    if Permission.MEMBERS_WRITE not in actor.for_revoking().permissions:
        rows = rows.filter(membership__user=UUID(actor.principal_id))
    return rows.select_related("membership__user")


def _find_by_access_token(token: str) -> Login | None:
    try:
        claims, kid = verified_claims(token)
        if claims["client_id"] != LOGIN_CLIENT_ID:
            raise UnsupportedTokenType("Only a login's tokens can be revoked here. Revoke the credential's secret.")
        return load_login(claims, kid)
    except InvalidToken:
        return None


def _lock_family(family: str) -> Login | None:
    unexpired = Login.objects.filter(expires_at__gt=Now())
    if (found := tokens.find_presented(unexpired, "family_digest", family)) is None:
        return None
    scope(organization_id=found.organization_id)
    rows = unexpired.filter(pk=found.pk)
    return rows.select_related("membership__user", "organization").select_for_update(of=("self",)).first()


def _rotate(login: Login, family: str, scopes: list[str]) -> LoginTokens:
    now, refresh_token = database_now(), f"{family}.{tokens.random_text(40)}"
    access = issue_login_token(login, scopes, now)
    login.refresh_digest, login.refreshed_at = tokens.digest(refresh_token), now
    login.family_digest = tokens.digest(family)
    login.pepper_id = tokens.current_pepper_id()
    login.expires_at = min(
        now + MAX_IDLE, login.created_at + (MAX_AGE_BY_PROVIDER if login.subject_digest else MAX_AGE)
    )
    login.save()
    return LoginTokens(access, refresh_token, login.organization_id, login.organization.name)


def _end_and_record(actor: Actor, login: Login, *, action: str) -> None:
    audit.record(actor, action=action, target=login, changes={"email": (login.membership.user.email, None)})
    login.delete()
