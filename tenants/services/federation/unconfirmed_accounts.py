"""Lets the owner decide on an account that an earlier release may have given to a second person.

Nothing that is stored tells a returning person from the next holder of their name.
See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import CASCADE, F, Func, ManyToOneRel, Value

from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import AddressLoss, MailKind, Membership, ScimUser, User
from tenants.recovery import LEAVING, choose_company_address, confirmed_addresses
from tenants.roles import Permission
from tenants.services.address_reuse import create_stand_in, free_address
from tenants.services.federation.addresses import claim_account
from tenants.services.federation.links import copy_link
from tenants.services.former_addresses import former_addresses, record_arrival
from tenants.services.groups import add_to_group
from tenants.services.lost_addresses import block_resets
from tenants.services.mails import queue_mail
from tenants.services.organizations import lock_member, lock_organization, remove_member
from tenants.verified_domains import is_verified_address


@transaction.atomic
def confirm_account(*, actor: Actor, membership_id: UUID) -> Membership:
    """Record that nobody but the member has had their account.

    Owners may confirm their own, because the gate admits only a session that has proven their company address.

    Raises:
        Conflict, NotFound, NotPermitted.
    """
    member = _lock_unconfirmed(actor, membership_id)
    remaining = Func(F("unconfirmed_organization_ids"), Value(actor.organization), function="array_remove")
    User.objects.filter(pk=member.user_id).update(unconfirmed_organization_ids=remaining)
    member.user.refresh_from_db()
    audit.record(actor, action="member.account_confirmed", target=member, changes={"email": (None, member.user.email)})
    return member


@transaction.atomic
def replace_account(*, actor: Actor, membership_id: UUID) -> Membership:
    """Remove the member, and return a membership with the same access on an account that the earlier person never had.

    The removal records a departure, because the earlier person may know secrets and may have left tasks.

    Raises:
        Conflict: the account is not unconfirmed, is deactivated, or has no known address in a verified domain.
        LastOwner, NotFound, NotPermitted.
    """
    actor = actor.for_revoking()
    former = _lock_unconfirmed(actor, membership_id)
    if not former.user.is_active:
        raise Conflict("An operator has deactivated this account, so nobody can sign in to it. Ask an operator.")
    entries = ScimUser.objects.for_organization(actor.organization)
    entry = entries.filter(user=former.user_id).first()
    address = _require_verified(actor.organization, choose_company_address(former, entry))
    group_ids = list(former.places.values_list("group", flat=True))
    new_id = uuid4()
    _move_settings(former, new_id)
    remove_member(actor=actor, membership_id=former.pk)
    user = _separate_from(actor, former.user, address)
    member = Membership.objects.create(
        id=new_id,
        organization_id=actor.organization,
        user=user,
        role=former.own_role or former.role,
        limits=former.limits,
        display_name=former.display_name,
        awaited_address="" if address in confirmed_addresses(user) else address,
    )
    record_arrival(member, address)
    copy_link(former, member)
    for group_id in group_ids:
        add_to_group(actor=actor, group_id=group_id, membership_id=member.pk)
    # The database computes this column again, and leaves no cluster to a member whose limited groups are gone.
    Membership.objects.filter(pk=member.pk).update(group_limits=former.group_limits)
    if entry:
        entries.filter(user=user).update(user=None)
        entries.filter(pk=entry.pk).update(user=user, former_access=None, group_ids=[])
    member.refresh_from_db()
    if member.awaited_address:
        # Nothing else tells the member the subaddress with which they can set a password.
        queue_mail(kind=MailKind.ADDRESS_CHANGED, address=address, user=user, subject_id="replaced")
    changes = {"email": (former.user.email, user.email), "role": (None, member.role)}
    audit.record(actor, action="member.account_replaced", target=member, changes=changes)
    return member


def _move_settings(former: Membership, new_id: UUID) -> None:
    """Move the rows that Django would delete with a membership, such as subscriptions to mails.

    What gives access, such as a login, is deleted by the database instead, and so never moves.
    """
    for relation in Membership._meta.get_fields(include_hidden=True):
        if isinstance(relation, ManyToOneRel) and relation.on_delete is CASCADE:
            column = relation.field.attname
            relation.field.model._default_manager.filter(**{column: former.pk}).update(**{column: new_id})


def _lock_unconfirmed(actor: Actor, membership_id: UUID) -> Membership:
    actor.require(Permission.SIGN_IN_WRITE)
    lock_organization(actor.organization)
    member = lock_member(actor, membership_id)
    if not member.is_account_unconfirmed:
        raise Conflict("This member’s account needs no review. It may have been confirmed already.")
    return member


def _require_verified(organization_id: UUID, address: str) -> str:
    if not address:
        raise Conflict(
            "This account has no address in your verified domains, or several, so Flowplane cannot tell which is the "
            "member’s. Remove the member, and invite them again as a new person."
        )
    if not is_verified_address(organization_id, address):
        raise Conflict(
            f"{address} is not in a domain that you have verified. Verify that domain, or remove the member."
        )
    return address


def _separate_from(actor: Actor, former: User, address: str) -> User:
    """Return another account for the address, and let neither the mailbox nor a lasting id lead to the former one."""
    left = former_addresses(actor.organization).filter(account_id=former.pk, reason__in=LEAVING)
    left.update(reason=AddressLoss.DELETED, external_id="", subject_digest="", object_digest="")
    block_resets(account_id=former.pk, address=address)
    is_free = free_address(actor, actor.organization, address)
    return claim_account(actor.organization, address) if is_free else create_stand_in(address)
