"""Warns of the settings of a provider or a directory that can give a person more access than the owner intends.

Flowplane accepts these settings, because programs and existing members rely on them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from uuid import UUID

from tenants.models import IdentityProvider, MemberGroup, Membership, Organization, ScimToken, ScimUser
from tenants.models.organizations import IS_ACCOUNT_UNCONFIRMED
from tenants.services.federation.external_ids import lasting_id_in
from tenants.services.federation.links import count_links_by_name

# One mapping makes every user's `externalId`, so the latest users show what the directory sends.
_EXAMINED_USERS: Final = 200
_UNLIMITED_PROVIDER: Final = (
    "A new member gets all clusters unless the provider sends a value that is mapped to a limited group. "
    "To prevent that, change the provider and limit new members."
)
_UNLIMITED_DIRECTORY: Final = (
    "A token without limits gives each new member all clusters, until your directory adds them to a limited group. "
    "To prevent that, change the token and limit new members."
)
_NAMES_FROM_PROVIDER: Final = (
    "The provider has identified {members} only by an address or a user name, which can be reused. Unless SCIM reports "
    "the change, a renamed member arrives as a new person, and the name’s next holder gets the membership. "
    "{remedy}"
)
_SEND_SUBJECT: Final = (
    "At the provider, send the present “sub” as the claim “username”, and make “sub” an id that never changes."
)
_SEND_NAME_ID: Final = (
    "At the provider, send the address as the attribute “email”, and the present name ID as “username”. "
    'Then make the name ID an id that never changes, such as user.getInternalProperty("id") in Okta. '
)
_ASK_FOR_NAME_ID: Final = "Finally, choose “Change provider” here, and select “Ask for a persistent name ID”. "
_EXCEPTIONS: Final = (
    "For Google Workspace, use OpenID Connect instead. "
    "Microsoft Entra ID needs no change: its members only have to sign in once more."
)
_NAMES_FROM_DIRECTORY: Final = (
    "Your directory sends {sent}, such as “{example}”, and a name can be reused. If the directory "
    "reactivates a leaver’s user for the name’s next holder, that person gets the leaver’s account and role. "
    "In the directory’s attribute mappings, map externalId to an id that never changes. In Microsoft Entra ID, "
    "choose objectId instead of mailNickname. Members keep their access when you do."
)
_UNCONFIRMED_ACCOUNTS: Final = (
    "These members may have got the account of an earlier holder of their address: {addresses}. "
    "They need company sign-in or a mailed link until you choose “Review account” for them on the page Members."
)
_NAMED_ADDRESSES: Final = 20


def warn_of_provider(provider: IdentityProvider) -> list[str]:
    """Return the warnings of an identity provider. At most three queries."""
    is_unlimited = provider.default_role and provider.default_limits is None
    warnings = [_UNLIMITED_PROVIDER] if is_unlimited and _has_limited_groups(provider.organization_id) else []
    if count := count_links_by_name(provider):
        members = "1 member" if count == 1 else f"{count:,} members"
        warnings.append(_NAMES_FROM_PROVIDER.format(members=members, remedy=_describe_remedy(provider)))
    return [*_warn_of_unconfirmed_accounts(provider.organization_id), *warnings]


def warn_of_tokens(tokens: Sequence[ScimToken]) -> dict[UUID, list[str]]:
    """Return the warnings of one organization's SCIM tokens, by their ids. At most three queries."""
    if not tokens:
        return {}
    organization_id = tokens[0].organization_id
    is_risky = any(token.limits is None for token in tokens) and _has_limited_groups(organization_id)
    of_all = [*_warn_of_unconfirmed_accounts(organization_id), *_warn_of_external_ids(organization_id)]
    return {it.pk: [_UNLIMITED_DIRECTORY, *of_all] if is_risky and it.limits is None else of_all for it in tokens}


def list_organizations_known_by_name() -> list[Organization]:
    """Return the organizations whose provider or directory identifies somebody only by a name. For the system role."""
    found = {provider.organization_id for provider in IdentityProvider.objects.all() if count_links_by_name(provider)}
    with_directory = set(ScimToken.objects.values_list("organization_id", flat=True))
    found.update(filter(_warn_of_external_ids, with_directory - found))
    return list(Organization.objects.filter(pk__in=found).order_by("name", "pk"))


def list_organizations_with_unconfirmed_accounts() -> list[Organization]:
    """Return the organizations in which a member's account is unconfirmed. For the system role."""
    found = Membership.objects.filter(IS_ACCOUNT_UNCONFIRMED).values("organization")
    return list(Organization.objects.filter(pk__in=found).order_by("name", "pk"))


def _describe_remedy(provider: IdentityProvider) -> str:
    if provider.protocol == "oidc":
        return _SEND_SUBJECT
    return _SEND_NAME_ID + ("" if provider.requests_persistent_id else _ASK_FOR_NAME_ID) + _EXCEPTIONS


def _warn_of_external_ids(organization_id: UUID) -> list[str]:
    users = ScimUser.objects.for_organization(organization_id).filter(is_active=True).order_by("-modified_at")
    examined = users.values_list("attributes", flat=True)[:_EXAMINED_USERS]
    named = next((attributes for attributes in examined if not lasting_id_in(attributes)), None)
    if named is None:
        return []
    sent = "a name as externalId" if named.get("externalId") else "a user name without an externalId"
    example = named.get("externalId") or named.get("userName", "")
    return [_NAMES_FROM_DIRECTORY.format(sent=sent, example=example[:64])]


def _warn_of_unconfirmed_accounts(organization_id: UUID) -> list[str]:
    members = Membership.objects.for_organization(organization_id).filter(IS_ACCOUNT_UNCONFIRMED)
    addresses = list(members.order_by("user__email").values_list("user__email", flat=True))
    if not addresses:
        return []
    named = ", ".join(addresses[:_NAMED_ADDRESSES])
    if len(addresses) > _NAMED_ADDRESSES:
        named += f" and {len(addresses) - _NAMED_ADDRESSES:,} more"
    return [_UNCONFIRMED_ACCOUNTS.format(addresses=named)]


def _has_limited_groups(organization_id: UUID) -> bool:
    return MemberGroup.objects.for_organization(organization_id).filter(limits__isnull=False).exists()
