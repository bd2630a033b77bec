"""Who may get an account, and with which address. Every way to sign up asks here."""

from __future__ import annotations

from collections.abc import Collection

from allauth.account.models import EmailAddress
from django.conf import settings
from django.db import transaction
from django.http import HttpRequest

from common.errors import NotFound
from tenants import selectors
from tenants.auth import actor_for
from tenants.mail import INVITATION_PATH
from tenants.models import User
from tenants.scoping import scope
from tenants.services import record_account_change
from tenants.services.invitations import has_earlier_holder


def is_in_domains(address: str, domains: Collection[str]) -> bool:
    """Return whether the address is at exactly one of these lower-case ASCII domains."""
    try:
        # Django's mail backend encodes it the same way, so this is where a confirmation link would go.
        return address.rpartition("@")[2].encode("idna").decode().lower() in domains
    except UnicodeError:
        return False


def address_refusal(address: str) -> str:
    """Return why no account may gain this address, or ""."""
    domains = settings.SIGN_IN.sign_up_domains
    if not domains or is_in_domains(address, domains):
        return ""
    return f"This installation accepts only addresses at {', '.join(domains)}. Use such an address."


def refusal(address: str | None, *, is_invited: bool) -> str:
    """Return why this visitor may not get an account, or "". The address is None until they have entered one."""
    if settings.SIGN_IN.sign_up == "closed":
        return "This installation accepts no new accounts. Existing accounts still work. Ask its operators for access."
    if settings.SIGN_IN.sign_up == "invitation" and not is_invited:
        return "New accounts need an invitation. Ask an organization to invite your address, and open the mailed link."
    return "" if address is None else address_refusal(address)


def form_refusal(request: HttpRequest, address: str | None = None) -> str:
    """Return why this request may not sign up with a password, or ""."""
    oidc = settings.SIGN_IN.oidc
    if oidc and oidc.is_only and settings.SIGN_IN.sign_up != "closed":
        return f"Accounts are created at the first sign-in with {oidc.name}."
    invited = invited_address(request)
    return refusal(address, is_invited=invited is not None and address in (None, invited))


def confirmation_refusal(request: HttpRequest, address: EmailAddress) -> str:
    """Return why an address may not be confirmed, or "". The rules may have changed since it was entered."""
    user = address.user
    if address.verified or (user.is_staff and user.email == address.email):
        return ""
    if EmailAddress.objects.filter(user=user, verified=True).exists():
        return address_refusal(address.email)
    # Row-level security shows an invitation only to the confirmed owner of its address, so try that out.
    with transaction.atomic():
        is_invited = EmailAddress.objects.get(pk=address.pk).set_verified() and has_invitation(request, user)
        transaction.set_rollback(True)
    if reason := refusal(address.email, is_invited=is_invited):
        return reason
    oidc = settings.SIGN_IN.oidc
    # The link would resume the sign-in that the sign-up began, and allauth does not call `pre_login` again.
    if oidc and oidc.is_only and not user.is_staff:
        return f"Only operators use a password here. Sign in with {oidc.name} instead."
    return ""


def has_invitation(request: HttpRequest, user: User) -> bool:
    """Return whether an invitation to one of the user's confirmed addresses is pending. Needs a transaction."""
    scope(user_id=user.pk)
    return bool(selectors.invitation_tokens_of(actor_for(request, user)))


def record_creation(request: HttpRequest, user: User) -> None:
    """Audit a new account whose address needs no confirmation."""
    for action in ("account.created", "account.address_confirmed"):
        changes = {"email": (None, user.email)}
        record_account_change(actor=actor_for(request, user), user=user, action=action, changes=changes)


def next_holders_token(path: str, address: str) -> str:
    """Return the token in an invitation's path, if its address needs an account beside an earlier holder's, or ""."""
    if _address_invited_by(path) == address and has_earlier_holder(address):
        return path.removeprefix(INVITATION_PATH)
    return ""


def target_of(request: HttpRequest) -> str:
    """Return the page to which the visitor continues."""
    return request.POST.get("next") or request.GET.get("next", "")


def invited_address(request: HttpRequest) -> str | None:
    """Return the address of the pending invitation that this request came from. Its link proves ownership."""
    return _address_invited_by(target_of(request))


@transaction.atomic
def _address_invited_by(path: str) -> str | None:
    if not path.startswith(INVITATION_PATH):
        return None
    try:
        invitation = selectors.presented_invitation(path.removeprefix(INVITATION_PATH))
    except NotFound:
        return None
    return invitation.email if invitation.state == "pending" else None
