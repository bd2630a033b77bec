"""Lets an account follow its address at the installation's own provider, which speaks for whole accounts."""

from __future__ import annotations

from allauth.account.models import EmailAddress
from django.conf import settings
from django.db import transaction

from tenants import audit
from tenants.actor import Actor
from tenants.models import AddressLoss, Membership, User
from tenants.recovery import confirmed_addresses
from tenants.scoping import acting_in
from tenants.services import accounts
from tenants.services.federation.domains import domain_of
from tenants.services.former_addresses import record_arrival, record_loss, record_recovery


@transaction.atomic
def follow_provider(*, actor: Actor, user: User, address: str) -> None:
    """Replace the account's address in the company's domains with a verified one that no account has."""
    rules = settings.SIGN_IN
    domains = {domain_of(address), *rules.sign_up_domains, *(rules.oidc.trusted_domains if rules.oidc else ())}
    former = next((it for it in confirmed_addresses(user) if domain_of(it) in domains), None)
    if former is None or accounts.find_owner(address=address) or User.objects.filter(email__iexact=address).exists():
        return
    accounts.make_primary(user=user, address=address)
    EmailAddress.objects.filter(user=user, email=former).delete()
    changes = {"email": (former, address)}
    accounts.record_account_change(actor=actor, user=user, action="account.address_released", changes=changes)
    for member in Membership.objects.filter(user=user):
        with acting_in(member.organization_id):
            record_recovery(member, address)
            record_loss(member, former, AddressLoss.RENAMED)
            record_arrival(member)
            audit.record(actor, action="member.address_changed", target=member, changes=changes)
