"""An actor's permissions and organization."""

from __future__ import annotations

from uuid import uuid4

import pytest

from common.errors import NotPermitted
from tenants.actor import SYSTEM, Actor, PrincipalKind
from tenants.roles import Permission


def test_a_missing_permission_is_named() -> None:
    actor = Actor(PrincipalKind.PERSON, "1", "a@example.com", uuid4(), frozenset({Permission.CLUSTERS_READ}))
    actor.require(Permission.CLUSTERS_READ)
    with pytest.raises(NotPermitted, match="needs the role Owner, Admin or Developer") as raised:
        actor.require(Permission.CLUSTERS_WRITE)
    assert raised.value.details == {"permission": "clusters:write"}


def test_actor_without_an_organization_must_choose_one() -> None:
    with pytest.raises(NotPermitted, match="Choose an organization first"):
        _ = SYSTEM.organization
