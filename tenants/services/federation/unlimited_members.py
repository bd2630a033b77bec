"""Warns if a provider or a directory gives new members all clusters, although the organization limits groups.

Programs rely on that default. But then a missing claim or a late group gives a person more access, and not less.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from uuid import UUID

from tenants.models import IdentityProvider, MemberGroup, ScimToken

_OF_PROVIDER: Final = (
    "A new member gets all clusters unless the provider sends a value that is mapped to a limited group. "
    "To prevent that, change the provider and limit new members."
)
_OF_DIRECTORY: Final = (
    "A token without limits gives each new member all clusters, until your directory adds them to a limited group. "
    "To prevent that, change the token and limit new members."
)


def warn_of_provider(provider: IdentityProvider) -> list[str]:
    """Return the warnings of an identity provider. At most one query."""
    is_unlimited = provider.default_role and provider.default_limits is None
    return [_OF_PROVIDER] if is_unlimited and _has_limited_groups(provider.organization_id) else []


def warn_of_tokens(tokens: Sequence[ScimToken]) -> dict[UUID, list[str]]:
    """Return the warnings of one organization's SCIM tokens, by the ids of those that have any. At most one query."""
    unlimited = [token for token in tokens if token.limits is None]
    if not unlimited or not _has_limited_groups(unlimited[0].organization_id):
        return {}
    return {token.pk: [_OF_DIRECTORY] for token in unlimited}


def _has_limited_groups(organization_id: UUID) -> bool:
    return MemberGroup.objects.for_organization(organization_id).filter(limits__isnull=False).exists()
