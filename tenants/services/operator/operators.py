"""Appoints operators from a shell, where no operator needs to exist yet."""

from __future__ import annotations

from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import transaction

from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor
from tenants.models import User
from tenants.scoping import as_system
from tenants.services.accounts import claim_address, end_all_sessions, find_owner, remove_identities
from tenants.services.operator.operator_tokens import delete_tokens


@transaction.atomic
def appoint_operator(*, actor: Actor, address: str, password: str | None) -> User:
    """Make the owner of a lower-case address an operator and a superuser. Works under each database role.

    Without a confirmed account, one is created and the address counts as confirmed. No mail is sent.

    Args:
        password: None keeps the password of a confirmed account. A new one also unlinks company sign-in.

    Raises:
        Conflict: the account is deactivated, or another account has the address.
        InvalidRequest: the password is missing or too weak.
    """
    as_system()
    owner = find_owner(address=address)
    user = owner or claim_address(address=address)
    if not user.is_active:
        raise Conflict(f"The account of {address} is deactivated. Activate it on the operator site first.")
    changes: dict[str, tuple[object, object]] = {
        flag: (False, True) for flag in ("is_staff", "is_superuser") if not getattr(user, flag)
    }
    if owner is None:
        changes["email"] = (None, address)
    if owner is None or password is not None:
        _set_password(user, password or "")
        changes["password_set"] = (None, True)
        if count := remove_identities(user=user):
            changes["identities"] = (count, 0)
    if changes:
        user.is_staff = user.is_superuser = True
        user.save(update_fields=["is_staff", "is_superuser", "password"])
        # A browser that was left signed in must not gain the new rights.
        end_all_sessions(user=user)
        delete_tokens(user=user)
        audit.record(actor, action="operator.user.appointed", target=user, changes=changes)
    return user


def _set_password(user: User, password: str) -> None:
    try:
        validate_password(password, user)
    except ValidationError as error:
        raise InvalidRequest(" ".join(error.messages)) from error
    user.set_password(password)
