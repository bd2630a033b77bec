"""Lets an account follow its address at the installation's own provider, which speaks for whole accounts."""

from __future__ import annotations

from allauth.account.models import EmailAddress
from django.conf import settings
from django.db import transaction

from tenants import audit
from tenants.actor import Actor
from tenants.models import AddressLoss, AuditEvent, Membership, User
from tenants.recovery import confirmed_addresses
from tenants.scoping import acting_as, acting_in
from tenants.services import accounts
from tenants.services.address_reuse import find_stand_in
from tenants.services.former_addresses import record_arrival, record_loss, record_recovery
from tenants.services.lost_addresses import allow_resets, block_resets
from tenants.verified_domains import domain_of


@transaction.atomic
def follow_provider(*, actor: Actor, user: User, address: str, is_accepted: bool) -> None:
    """Replace the account's address in the company's domains with an accepted one that no account has.

    If that is not possible, the former address at least stops opening the account.
    """
    held = confirmed_addresses(user)
    if address in held:
        allow_resets(account_id=user.pk, address=address)
        return
    rules = settings.SIGN_IN
    domains = {domain_of(address), *rules.sign_up_domains, *(rules.oidc.trusted_domains if rules.oidc else ())}
    former = next((it for it in held if domain_of(it) in domains), None)
    is_taken = accounts.find_owner(address=address) or User.objects.filter(email__iexact=address).exists()
    if former is None or is_taken or not is_accepted:
        if find_stand_in(address, user.pk):
            allow_resets(account_id=user.pk, address=address)
        elif not _has_had(user, address):
            block_resets(account_id=user.pk, address=former or user.email.lower())
        return
    allow_resets(account_id=user.pk, address=address)
    accounts.make_primary(user=user, address=address)
    EmailAddress.objects.filter(user=user, email=former).delete()
    changes = {"email": (former, address)}
    accounts.record_account_change(actor=actor, user=user, action="account.address_released", changes=changes)
    for member in Membership.objects.filter(user=user):
        with acting_in(member.organization_id):
            record_recovery(member, address)
            record_loss(member, former, AddressLoss.RENAMED)
            record_arrival(member, address)
            audit.record(actor, action="member.address_changed", target=member, changes=changes)


def _has_had(user: User, address: str) -> bool:
    """Return whether the address is no news, because it was the user who has replaced it in the account."""
    actions = ("account.created", "account.address_confirmed")
    events = AuditEvent.objects.filter(organization=None, target_id=str(user.pk), action__in=actions)
    with acting_as(user.pk):
        return events.filter(changes__email__1=address).exists()
