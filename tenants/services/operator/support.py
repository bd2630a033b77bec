"""Operator support for locked-out users."""

from __future__ import annotations

from allauth.mfa.models import Authenticator
from django.db import transaction

from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import MailKind, User
from tenants.services.accounts import end_all_sessions, remove_identities
from tenants.services.mails import queue_mail
from tenants.services.operator.operator_tokens import delete_tokens


@transaction.atomic
def reset_second_factor(*, actor: Actor, user: User) -> None:
    """Remove all of a user's second factors, and notify the user by mail.

    Raises:
        Conflict: the account has none.
    """
    factors = Authenticator.objects.filter(user=user)
    kinds = set(factors.values_list("type", flat=True))
    if not kinds:
        raise Conflict("This account has no second factor.")
    factors.delete()
    delete_tokens(user=user)
    # The lost device may still be signed in.
    end_all_sessions(user=user)
    audit.record(actor, action="operator.user.second_factor_reset", target=user, changes={"factors": (kinds, None)})
    queue_mail(kind=MailKind.SECURITY_NOTICE, address=user.email, user=user, subject_id="second_factor_reset")


@transaction.atomic
def unlink_identities(*, actor: Actor, user: User) -> None:
    """Remove an account's links to company sign-in, end its sessions, and notify the user by mail.

    Raises:
        Conflict: the account has none.
    """
    count = remove_identities(user=user)
    if not count:
        raise Conflict("This account is not linked to company sign-in.")
    delete_tokens(user=user)
    end_all_sessions(user=user)
    audit.record(actor, action="operator.user.identity_unlinked", target=user, changes={"identities": (count, 0)})
    queue_mail(kind=MailKind.SECURITY_NOTICE, address=user.email, user=user, subject_id="identity_unlinked")
