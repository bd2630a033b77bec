"""Changes to a user's own account, outside any organization."""

from __future__ import annotations

from allauth.account.models import EmailAddress
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.db import transaction

from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.audit import Changes
from tenants.models import Login, MailKind, User
from tenants.scoping import scope
from tenants.services.mails import queue_mail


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


def end_all_sessions(*, user: User) -> None:
    """Sign the user out of every browser, and end their logins."""
    Login.objects.filter(membership__user=user).delete()
    end_browser_sessions(user=user)


def end_browser_sessions(*, user: User) -> None:
    """Sign the user out of every browser."""
    for session in UserSession.objects.filter(user=user):
        session.end()


def find_owner(*, address: str) -> User | None:
    """Return the user who has confirmed this lower-case address."""
    confirmed = EmailAddress.objects.filter(email=address, verified=True)
    return User.objects.filter(pk__in=confirmed.values("user_id")).first()


@transaction.atomic
def claim_address(*, address: str) -> User:
    """Return an account without a password for the proven owner of a lower-case address that has no `find_owner`.

    Anybody can register somebody else's address and leave it unconfirmed. Such an account is reused, but loses every
    way to sign in that its creator may have left in it.

    Raises:
        Conflict: the address is the unconfirmed primary address of an account that is in use.
    """
    user, _ = User.objects.select_for_update().get_or_create(email__iexact=address, defaults={"email": address})
    addresses = EmailAddress.objects.filter(user=user)
    if addresses.filter(verified=True, email=address).exists():
        return user  # a concurrent request was first
    if addresses.filter(verified=True).exists():
        raise Conflict(f"Another account uses {address} without having confirmed it. Confirm or remove it there first.")
    reset_account(user=user, address=address)
    return user


def reset_account(*, user: User, address: str) -> None:
    """Leave an account only this address, and no way to sign in that does not prove the address first."""
    EmailAddress.objects.filter(user=user).delete()
    Authenticator.objects.filter(user=user).delete()
    remove_identities(user=user)
    end_all_sessions(user=user)
    user.set_unusable_password()
    user.email = address
    user.save(update_fields=["email", "password"])
    EmailAddress.objects.create(user=user, email=address, verified=True, primary=True)


def make_primary(*, user: User, address: str) -> None:
    """Make a proven address the one to which the account's mails go."""
    EmailAddress.objects.filter(user=user).update(primary=False)
    EmailAddress.objects.update_or_create(user=user, email=address, defaults={"verified": True, "primary": True})
    user.email = address
    user.save(update_fields=["email"])


@transaction.atomic
def link_identity(*, actor: Actor, user: User, provider: str, uid: str) -> SocialAccount:
    """Let an identity at the company's provider sign in to this account. An account in use is notified by mail.

    Args:
        uid: `<issuer>:<subject>`. An account has at most one subject of each issuer.

    Raises:
        Conflict: the account has another subject of this issuer, so its address may have a new owner.
    """
    User.objects.select_for_update(no_key=True).get(pk=user.pk)  # two subjects may arrive at the same moment
    issuer = uid.partition(":")[0]
    if (
        SocialAccount.objects.filter(user=user, provider=provider, uid__startswith=f"{issuer}:")
        .exclude(uid=uid)
        .exists()
    ):
        raise Conflict(
            f"The account of {user.email} is linked to another user at your company's sign-in provider. The address "
            "may have belonged to somebody else before. Ask an operator for help."
        )
    identity, is_new = SocialAccount.objects.get_or_create(provider=provider, uid=uid, defaults={"user": user})
    if is_new:
        record_account_change(actor=actor, user=user, action="account.identity_linked")
        if user.last_login:
            queue_mail(kind=MailKind.SECURITY_NOTICE, address=user.email, user=user, subject_id="identity_linked")
    return identity


def remove_identities(*, user: User) -> int:
    """Remove the account's links to company sign-in, and return their number. The caller audits the change."""
    count, _ = SocialAccount.objects.filter(user=user).delete()
    return count
