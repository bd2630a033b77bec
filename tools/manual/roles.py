"""The roles of an organization's members with their scopes, and the roles of operators, from their declarations."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from operator import attrgetter

from provisioning.services.operator.actions import ACTIONS
from tenants.auth.operators import SITE_AREAS
from tenants.limits import KEPT_WHILE_LIMITED
from tenants.roles import (
    ADMIN_SCOPES,
    KEPT_WHILE_CLOSING,
    KEPT_WHILE_SUSPENDED,
    OWNER_DESCRIPTIONS,
    PERMISSIONS,
    SCOPE_DESCRIPTIONS,
    SUPPORT_ACCESS,
    OperatorRole,
    Permission,
)
from tools.manual.markup import code, plain, table


def describe_roles() -> Iterator[str]:
    """Yield the page of roles and scopes."""
    yield "# Roles and scopes"
    yield (
        "A member's role is a fixed set of scopes, and an API credential has the scopes that you choose. "
        "[Roles and permissions](../run/roles.md) explains both. The credentials of clusters have "
        "[other scopes](../build/clients.md#scopes), and operators have "
        "[other roles](#the-roles-of-operators)."
    )
    yield "## Scopes"
    roles = list(reversed(PERMISSIONS))
    yield table(
        ("scope", "what it allows", *(role.replace("_", " ") for role in roles)),
        (
            (code(scope), plain(text), *("✓" if scope in PERMISSIONS[role] else "" for role in roles))
            for scope, text in SCOPE_DESCRIPTIONS.items()
        ),
    )
    yield f"A token has these scopes only if somebody has asked for them by name: {_list(ADMIN_SCOPES)}."
    yield "## What only the owner may do"
    yield (
        "No API credential can have these permissions. A session from the organization's own identity provider lacks "
        "them too, so that the provider cannot lock the owner out."
    )
    yield table(("permission", "what it allows"), ((code(name), text) for name, text in OWNER_DESCRIPTIONS.items()))
    yield "## When fewer scopes apply"
    yield table(
        ("situation", "the scopes that remain, if the role or credential has them"),
        (
            ("Access is [limited](../run/roles.md#limits) to some clusters or stages.", _list(KEPT_WHILE_LIMITED)),
            ("An operator has suspended the organization. Only members keep access.", _list(KEPT_WHILE_SUSPENDED)),
            ("The organization is [closing](../run/closing.md). Only members keep access.", _list(KEPT_WHILE_CLOSING)),
        ),
    )
    yield (
        f"An operator with [support access](../run/roles.md#access-to-the-history) has {_list(SUPPORT_ACCESS)}, and "
        f"{code(Permission.VARIABLES_READ)} if the grant includes variables."
    )
    yield from _describe_operator_roles()


def _describe_operator_roles() -> Iterator[str]:
    yield "## The roles of operators"
    yield (
        "Every operator is a viewer, and can read the whole operator site. "
        "[A superuser assigns](../admin/administering.md#roles) the other roles."
    )
    yield table(
        ("on the operator site", "who may change it"),
        ((area.subject, _name_any(area.writers)) for area in SITE_AREAS.values()),
    )
    yield "[An action](../admin/administering.md#actions) needs the same role on the site and in the operator API."
    by_target = sorted(ACTIONS, key=attrgetter("target"))
    yield table(
        ("target", "action", "who may run it"),
        ((action.target, plain(action.title), _name_any(action.roles)) for action in by_target),
    )


def _name_any(roles: Collection[OperatorRole]) -> str:
    return " or ".join(roles) or "only a superuser"


def _list(permissions: Collection[Permission]) -> str:
    return code(*sorted(permissions))
