"""The link between a membership and a person at the organization's provider. The callers have locked the organization.

A subject that is only a name, such as an address, may pass to another person. Such a link therefore ends with the name,
gives way to a lasting id, and never shows that a former member is back.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from dataclasses import dataclass
from uuid import uuid4

from django.db.models import QuerySet

from tenants.federation import saml
from tenants.federation.claims import Claims, address_in, user_names_in
from tenants.federation.identifiers import is_name, spellings_of
from tenants.models import AddressLoss, IdentityProvider, Login, Membership, ScimUser
from tenants.services.former_addresses import former_addresses


@dataclass(frozen=True, slots=True)
class Identity:
    """The digests of what a provider has sent about one person."""

    subject: str
    # The subject in lower case if it is a name, and otherwise "".
    name: str
    # Microsoft Entra ID sends this id beside any name ID. It is "" for other providers.
    object_id: str
    # What the subject may have been while the provider sent a name.
    known_names: frozenset[str]

    @property
    def proofs(self) -> frozenset[str]:
        """The digests that never pass to another person."""
        return frozenset({self.object_id, "" if self.name else self.subject}) - {""}


def digest_of(provider: IdentityProvider, subject: str) -> str:
    """Return the form in which a subject is stored."""
    return hashlib.sha256(json.dumps([provider.issuer, provider.client_id, subject]).encode()).hexdigest()


def read_identity(provider: IdentityProvider, claims: Claims) -> Identity:
    """Return the identity in checked claims."""
    subject, is_saml = str(claims["sub"]), provider.protocol == "saml"
    entries = ScimUser.objects.for_organization(provider.organization_id).filter(address=address_in(claims))
    names = {*user_names_in(claims), *entries.exclude(address="").values_list("user_name", flat=True)}
    # OpenID Connect requires that a subject is never reassigned.
    is_reusable = is_name(subject, names, is_declared_lasting=not is_saml or saml.has_persistent_name_id(claims))
    object_id = saml.object_id_in(claims) if is_saml else ""
    return Identity(
        subject=digest_of(provider, claims["sub"]),
        name=digest_of(provider, subject.lower()) if is_reusable else "",
        object_id=digest_of(provider, object_id) if object_id else "",
        known_names=_digests_of(provider, names),
    )


def find_linked(members: QuerySet[Membership], identity: Identity) -> Membership | None:
    """Return the member whom an earlier sign-in has linked to this identity."""
    if not identity.object_id:
        return members.filter(subject_digest=identity.subject).first()
    # The provider may have sent the object id as the name ID before.
    by_subject = members.filter(object_digest="", subject_digest__in=[identity.subject, identity.object_id])
    return members.filter(object_digest=identity.object_id).first() or by_subject.first()


def is_proven(member: Membership, identity: Identity) -> bool:
    """Return whether more than a name shows that this is the linked member."""
    return bool(identity.proofs & {member.subject_digest, member.object_digest})


def has_passed_on(provider: IdentityProvider, member: Membership, identity: Identity, address: str) -> bool:
    """Return whether the name that leads to this member is a former one, so that its next holder may be signing in.

    `follow_names` ends most such links earlier, but not after a rename that an earlier release has handled.
    """
    if is_proven(member, identity) or identity.name in _digests_of(provider, _listed_names(member)):
        return False
    lost = _lost_addresses(member)
    # A member who has signed in since the rename has kept the name.
    is_unconfirmed = member.provider_address in ("", *lost)
    return is_unconfirmed and (address in lost or identity.name in _digests_of(provider, lost))


def may_link(provider: IdentityProvider, member: Membership, identity: Identity) -> bool:
    """Return whether an unknown identity that has the member's address may become the member's."""
    if member.object_digest:
        return False
    # An administrator may have changed only the capitals of a name.
    if not member.subject_digest or (identity.name and identity.name == member.name_digest):
        return True
    lost = _lost_addresses(member)
    is_renamed = member.provider_address in ("", *lost) and _is_linked_to(member, _digests_of(provider, lost))
    if is_renamed or (member.name_digest and member.provider_address in lost):
        return True
    # Without a rename, the link gives way only to a lasting id that comes with the same name.
    return not identity.name and _is_linked_to(member, identity.known_names)


def save_link(member: Membership, identity: Identity) -> None:
    """Link the member to what the provider sends now. Their command lines stay logged in."""
    if member.subject_digest != identity.subject:
        # A member who is known by an object id may have had this name before.
        members = Membership.objects.for_organization(member.organization_id)
        members.filter(subject_digest=identity.subject).update(subject_digest="", name_digest="")
        logins = Login.objects.filter(membership=member).exclude(subject_digest="")
        logins.filter(subject_digest=member.subject_digest).update(subject_digest=identity.subject)
    member.subject_digest, member.name_digest = identity.subject, identity.name
    member.object_digest = identity.object_id or member.object_digest
    member.save(update_fields=["subject_digest", "name_digest", "object_digest"])


def end_link(member: Membership) -> None:
    """Forget a name that is no longer the member's. Their next sign-in links them by their address."""
    member.subject_digest = member.name_digest = member.provider_address = ""
    member.save(update_fields=["subject_digest", "name_digest", "provider_address"])


def restore_link(member: Membership) -> None:
    """Give a reactivated member their object id back, because a directory also reactivates for a name's next holder."""
    left = former_addresses(member.organization_id).filter(account_id=member.user_id, reason=AddressLoss.LEFT).last()
    if left and left.object_digest:
        member.object_digest = left.object_digest
        member.save(update_fields=["object_digest"])


def copy_link(former: Membership, member: Membership) -> None:
    """Give a membership the link of the one that it replaces, with the lost addresses that `has_passed_on` needs."""
    fields = ["subject_digest", "name_digest", "object_digest", "provider_address"]
    for name in fields:
        setattr(member, name, getattr(former, name))
    member.save(update_fields=fields)
    for row in former_addresses(member.organization_id).filter(membership_id=former.pk, reason=AddressLoss.RENAMED):
        row.pk, row.membership_id, row.account_id = uuid4(), member.pk, member.user_id
        row.save(force_insert=True)


def follow_names(member: Membership, *, before: list[str], after: list[str]) -> None:
    """End a link to an address or a user name that the directory has just taken from the member."""
    if not member.subject_digest or before == after:
        return
    provider = IdentityProvider.objects.for_organization(member.organization_id).first()
    if provider is None or _is_linked_to(member, _digests_of(provider, after)):
        return
    if _is_linked_to(member, _digests_of(provider, before)):
        end_link(member)


def count_links_by_name(provider: IdentityProvider) -> int:
    """Return how many members the provider has identified by nothing but a name. One query."""
    members = Membership.objects.for_organization(provider.organization_id).filter(object_digest="")
    rows = members.exclude(subject_digest="").values_list(
        "subject_digest", "name_digest", "provider_address", "user__email"
    )
    # Earlier releases did not record that a subject is a name.
    return sum(bool(name) or subject in _digests_of(provider, addresses) for subject, name, *addresses in rows)


def _digests_of(provider: IdentityProvider, names: Iterable[str]) -> frozenset[str]:
    """Return the digests of the subjects that a provider could make of these addresses and user names."""
    return frozenset(digest_of(provider, it) for it in spellings_of(names))


def _is_linked_to(member: Membership, digests: frozenset[str]) -> bool:
    return member.subject_digest in digests or member.name_digest in digests


def _listed_names(member: Membership) -> list[str]:
    entries = ScimUser.objects.for_organization(member.organization_id).filter(user=member.user_id)
    return [name for row in entries.values_list("user_name", "address") for name in row]


def _lost_addresses(member: Membership) -> list[str]:
    rows = former_addresses(member.organization_id).filter(membership_id=member.pk, reason=AddressLoss.RENAMED)
    return list(rows.values_list("address", flat=True))
