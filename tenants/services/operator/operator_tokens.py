"""Tokens for the operator API. Only the system role can read or create them."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta

from django.db import transaction
from django.db.models.functions import Now

from common.errors import Conflict, InvalidRequest
from tenants import audit, tokens
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.models import MailKind, OperatorToken, User
from tenants.naming import clean_name
from tenants.roles import OperatorRole
from tenants.services.mails import queue_mail

MAX_TOKENS = 10
MAX_DAYS = 90


@transaction.atomic
def create_token(*, actor: Actor, name: str, roles: Collection[str], days: int) -> str:
    """Create a token with some of the operator's roles, and return its text, which is not stored."""
    granted = sorted({OperatorRole.VIEWER.value, *roles})
    for role in granted:
        actor.require_role(OperatorRole(role))
    if not 1 <= days <= MAX_DAYS:
        raise InvalidRequest(f"A token lasts 1 to {MAX_DAYS} days.", field="days")
    owner = User.objects.select_for_update(no_key=True).get(pk=actor.principal_id)
    own = OperatorToken.objects.filter(owner=owner)
    own.filter(expires_at__lte=Now()).delete()
    if own.count() >= MAX_TOKENS:
        raise Conflict(f"You have the maximum of {MAX_TOKENS} tokens. Delete one first.")
    text, expires_at = tokens.new_operator_token(), database_now() + timedelta(days=days)
    row = own.create(
        owner=owner,
        name=clean_name(name),
        roles=granted,
        digest=tokens.digest(text),
        pepper_id=tokens.current_pepper_id(),
        expires_at=expires_at,
    )
    changes = {"name": (None, row.name), "roles": (None, granted), "expires_at": (None, expires_at)}
    audit.record(actor, action="operator.operatortoken.added", target=row, changes=changes)
    queue_mail(kind=MailKind.SECURITY_NOTICE, address=owner.email, user=owner, subject_id="operator_token_created")
    return text


def use_token(text: str) -> OperatorToken | None:
    """Return a valid token with its owner, and record its use at most once a minute."""
    rows = OperatorToken.objects.filter(digest__in=tokens.list_digests(text), expires_at__gt=Now())
    row = rows.select_related("owner").first()
    if row is None or not row.owner.roles_in_force:
        return None
    tokens.renew_digest(row, text)
    rows.exclude(last_used_at__gt=Now() - tokens.LAST_USE_RESOLUTION).update(last_used_at=Now())
    return row


def delete_tokens(*, user: User) -> None:
    """Delete a user's tokens, because the account was in other hands or has stopped being an operator's."""
    OperatorToken.objects.filter(owner=user).delete()
