"""Roles and their permissions."""

from __future__ import annotations

from enum import StrEnum


class Permission(StrEnum):
    """A permission in the form `noun:verb`."""

    ORGANIZATION_READ = "organization:read"
    ORGANIZATION_UPDATE = "organization:update"
    ORGANIZATION_TRANSFER = "organization:transfer"
    ORGANIZATION_CLOSE = "organization:close"
    PLAN_WRITE = "plan:write"
    SIGN_IN_WRITE = "sign_in:write"
    MEMBERS_READ = "members:read"
    MEMBERS_WRITE = "members:write"
    CLUSTERS_READ = "clusters:read"
    CLUSTERS_WRITE = "clusters:write"
    CLUSTERS_DELETE = "clusters:delete"
    CREDENTIALS_READ = "credentials:read"
    CREDENTIALS_WRITE = "credentials:write"
    API_CREDENTIALS_WRITE = "api_credentials:write"
    WORKFLOWS_READ = "workflows:read"
    WORKFLOWS_WRITE = "workflows:write"
    MODELS_WRITE = "models:write"
    VARIABLES_READ = "variables:read"
    TASKS_WORK = "tasks:work"
    TASKS_MANAGE = "tasks:manage"
    WEBHOOKS_READ = "webhooks:read"
    WEBHOOKS_WRITE = "webhooks:write"
    AUDIT_READ = "audit:read"
    BILLING_READ = "billing:read"
    BILLING_WRITE = "billing:write"


class Role(StrEnum):
    """A user's role in one organization."""

    OWNER = "owner"
    ADMIN = "admin"
    DEVELOPER = "developer"
    BILLING = "billing"
    VIEWER = "viewer"
    TASK_WORKER = "task_worker"


class OperatorRole(StrEnum):
    """What an operator may change. Every operator is a viewer, and can have further roles."""

    VIEWER = "viewer"
    SUPPORT = "support"
    FLEET = "fleet"
    BILLING = "billing"


_VIEWER = frozenset(
    {
        Permission.ORGANIZATION_READ,
        Permission.MEMBERS_READ,
        Permission.CLUSTERS_READ,
        Permission.CREDENTIALS_READ,
        Permission.WORKFLOWS_READ,
    }
)
_DEVELOPER = _VIEWER | {
    Permission.CLUSTERS_WRITE,
    Permission.CREDENTIALS_WRITE,
    Permission.MODELS_WRITE,
    Permission.WORKFLOWS_WRITE,
    Permission.VARIABLES_READ,
    Permission.TASKS_WORK,
    Permission.TASKS_MANAGE,
}
_BILLING = frozenset(
    {
        Permission.ORGANIZATION_READ,
        Permission.MEMBERS_READ,
        Permission.CLUSTERS_READ,
        Permission.BILLING_READ,
        Permission.BILLING_WRITE,
    }
)
_ADMIN = (
    _DEVELOPER
    | _BILLING
    | {
        Permission.ORGANIZATION_UPDATE,
        Permission.MEMBERS_WRITE,
        Permission.CLUSTERS_DELETE,
        Permission.API_CREDENTIALS_WRITE,
        Permission.WEBHOOKS_READ,
        Permission.WEBHOOKS_WRITE,
        Permission.AUDIT_READ,
    }
)

OWNER_DESCRIPTIONS: dict[Permission, str] = {
    Permission.SIGN_IN_WRITE: "Set up company sign-in, its domains and SCIM, and require a second factor.",
    Permission.PLAN_WRITE: "Change the organization's plan, and accept the terms of service.",
    Permission.ORGANIZATION_TRANSFER: "Make another member the owner.",
    Permission.ORGANIZATION_CLOSE: "Close the organization.",
}
# A session from the organization's identity provider lacks these, so that the provider cannot lock the owner out.
OWNER_ONLY = frozenset(OWNER_DESCRIPTIONS)

PERMISSIONS: dict[Role, frozenset[Permission]] = {
    Role.OWNER: _ADMIN | OWNER_ONLY,
    Role.ADMIN: _ADMIN,
    Role.DEVELOPER: _DEVELOPER,
    Role.BILLING: _BILLING,
    Role.VIEWER: _VIEWER,
    Role.TASK_WORKER: frozenset({Permission.TASKS_WORK}),
}
TASK_ROLES = frozenset(role for role in Role if Permission.TASKS_WORK in PERMISSIONS[role])

# The scopes that an API credential can have. Each is a permission that the REST API checks.
SCOPE_DESCRIPTIONS: dict[Permission, str] = {
    Permission.ORGANIZATION_READ: "Read the organization and its plan.",
    Permission.MEMBERS_READ: "List members, groups and invitations.",
    Permission.CLUSTERS_READ: "Read clusters, operations, backups and env files. Changes to them need this scope too.",
    Permission.CLUSTERS_WRITE: "Create, change, suspend, resume and back up clusters, and test their backups.",
    Permission.CLUSTERS_DELETE: (
        "Delete clusters and backups, undo a deletion, restore in place, keep fewer backups, and turn off protection. "
        "With workflows:write, also erase workflow data and change its retention."
    ),
    Permission.CREDENTIALS_READ: "List credentials, without their secrets. Changes to them need this scope too.",
    Permission.CREDENTIALS_WRITE: "Create, rotate, disable and revoke the credentials of clusters.",
    Permission.WORKFLOWS_READ: "Read processes, instances, problems and batch operations, without variables.",
    Permission.VARIABLES_READ: "Read, search and export variables, outside events and business keys.",
    Permission.WORKFLOWS_WRITE: "Act on instances, set variables. Manage the history, webhooks, exports and monitors.",
    Permission.MODELS_WRITE: "With workflows:write, edit, deploy and delete processes, decisions and forms.",
    Permission.TASKS_WORK: "Work on your own and your groups' tasks. A credential has none, and needs tasks:manage.",
    Permission.TASKS_MANAGE: "With tasks:work, read, assign and complete all user tasks, with their forms' data.",
    Permission.WEBHOOKS_READ: "List the organization's webhooks and their deliveries.",
    Permission.WEBHOOKS_WRITE: "Manage the organization's webhooks, for the events whose data the token may read.",
    Permission.AUDIT_READ: "Read the audit trail.",
    Permission.BILLING_READ: "Read usage, invoices, payments and budgets.",
    Permission.BILLING_WRITE: "With billing:read, change the budget and the billing details, redeem coupons, and pay.",
    Permission.ORGANIZATION_UPDATE: "Rename the organization, and grant support access to what the token can read.",
    Permission.MEMBERS_WRITE: (
        "With members:read, manage groups, and the members and invitations of roles whose rights the token has."
    ),
    Permission.API_CREDENTIALS_WRITE: (
        "With credentials:read, create API credentials with the token's other scopes, and manage those. "
        "They are revoked and disabled with the credential that created them, and expire no later."
    ),
}
API_SCOPES: frozenset[Permission] = frozenset(SCOPE_DESCRIPTIONS)
# A token has these only if somebody has asked for them by name.
ADMIN_SCOPES = frozenset(
    {
        Permission.BILLING_WRITE,
        Permission.ORGANIZATION_UPDATE,
        Permission.MEMBERS_WRITE,
        Permission.API_CREDENTIALS_WRITE,
    }
)
# The scopes that a cluster's view checks, under the same names.
VIEW_SCOPES = frozenset(
    {
        Permission.WORKFLOWS_READ,
        Permission.VARIABLES_READ,
        Permission.WORKFLOWS_WRITE,
        Permission.TASKS_WORK,
        Permission.TASKS_MANAGE,
    }
)
# A suspended organization's members can still read, pay, choose a cheaper plan, and grant or revoke support access.
KEPT_WHILE_SUSPENDED = (
    _VIEWER
    | _BILLING
    | {Permission.AUDIT_READ, Permission.WEBHOOKS_READ, Permission.ORGANIZATION_UPDATE, Permission.PLAN_WRITE}
)
# Its engines are stopped and will not start again, so a closing organization has no workflows to show.
KEPT_WHILE_CLOSING = KEPT_WHILE_SUSPENDED - {Permission.WORKFLOWS_READ, Permission.PLAN_WRITE}
SUPPORT_ACCESS = frozenset({Permission.ORGANIZATION_READ, Permission.CLUSTERS_READ, Permission.WORKFLOWS_READ})


def permissions_of(role: Role) -> frozenset[Permission]:
    """Return a role's permissions in its organization."""
    return PERMISSIONS[role]


def grantable_with(permissions: frozenset[Permission]) -> frozenset[Role]:
    """Return the roles that a member with these permissions may grant: never owner, and none with more rights."""
    if Permission.MEMBERS_WRITE not in permissions:
        return frozenset()
    return frozenset(role for role in Role if role is not Role.OWNER and PERMISSIONS[role] <= permissions)
