"""Changes to a user's own account, outside any organization."""

from __future__ import annotations

from allauth.usersessions.models import UserSession
from django.db import transaction

from tenants import audit
from tenants.actor import Actor
from tenants.audit import Changes
from tenants.models import User
from tenants.scoping import scope


@transaction.atomic
def record_account_change(*, actor: Actor, user: User, action: str, changes: Changes | None = None) -> None:
    """Audit an account change, such as a sign-up, a confirmed address or a new password.

    The scope lets only that user read the event, and only a request acting for that user write it.
    """
    scope(user_id=user.pk)
    audit.record(actor, action=action, target=user, changes=changes)


@transaction.atomic
def end_session(*, actor: Actor, session_id: int) -> None:
    """Sign the user out of one browser. Ignore a session that has ended or belongs to another user."""
    session = UserSession.objects.filter(pk=session_id, user_id=actor.principal_id).first()
    if session is not None:
        session.end()
