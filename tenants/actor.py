"""The actor: the caller's identity, which is passed to every service and selector."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any
from uuid import UUID

from common.errors import NotPermitted
from tenants.errors import DEBT_REASON, BeingClosed, OrganizationSuspended
from tenants.limits import KEPT_WHILE_LIMITED, Limits
from tenants.roles import API_SCOPES, KEPT_WHILE_CLOSING, KEPT_WHILE_SUSPENDED, PERMISSIONS, OperatorRole, Permission


class PrincipalKind(StrEnum):
    """The kind of principal, as recorded in audit events."""

    PERSON = "person"
    CREDENTIAL = "credential"
    OPERATOR = "operator"
    SYSTEM = "system"


@dataclass(frozen=True, slots=True)
class Actor:
    """A principal and its permissions in one organization, or outside all of them if `organization_id` is None.

    Attributes:
        principal_id: the id of the user or credential, or "" for the system.
        label: the name shown in audit events and on pages, such as an e-mail address.
        source_address: the client's IP address, or "" for the system.
        request_id: correlates the audit events and log lines of one request.
        suspension_reason: why an operator has suspended the member's organization, or "".
        is_closing: the member's organization is being closed.
        is_confined: a user who has access to this organization only, and none to their account.
        login_scopes: those of the member's token, or None without one.
        withheld: the role's permissions that the suspension or the closure takes away.
        operator_roles: empty outside the operator site and the operator API.
        limits: the clusters that exist for this actor, or None for all.
        reload: authenticates the request's caller again, for a response that outlasts its transaction.
        has_lost_organization: the user is no longer a member of the organization that their session has selected.
    """

    kind: PrincipalKind
    principal_id: str
    label: str
    organization_id: UUID | None = None
    permissions: frozenset[Permission] = field(default_factory=frozenset)
    source_address: str = ""
    request_id: str = ""
    suspension_reason: str = ""
    is_closing: bool = False
    is_confined: bool = False
    login_scopes: frozenset[Permission] | None = None
    withheld: frozenset[Permission] = frozenset()
    operator_roles: frozenset[OperatorRole] = frozenset()
    limits: Limits | None = None
    reload: Callable[[], Actor] | None = field(default=None, compare=False, repr=False)
    has_lost_organization: bool = False

    def __post_init__(self) -> None:
        """Take the permissions over the whole organization from a limited actor, however it was authenticated."""
        if self.limits:
            object.__setattr__(self, "permissions", self.permissions & KEPT_WHILE_LIMITED)
            object.__setattr__(self, "withheld", self.withheld & KEPT_WHILE_LIMITED)

    def require(self, permission: Permission) -> None:
        """Raise `NotPermitted`, naming the permission, unless the actor has it."""
        if self.is_closing and permission not in KEPT_WHILE_CLOSING:
            raise BeingClosed.of("organization")
        if self.suspension_reason and permission not in KEPT_WHILE_SUSPENDED:
            raise OrganizationSuspended.because("Ask an admin." if self.sees_only_tasks else self.suspension_reason)
        if permission not in self.permissions:
            self._require_membership(permission=str(permission))
            raise NotPermitted(self._explain_missing(permission), permission=str(permission))

    def require_stage(self, stage: str) -> None:
        """Raise `NotPermitted` unless the actor may put a cluster into this stage."""
        if self.limits and stage not in self.limits.stages:
            own = ", ".join(sorted(self.limits.stages))
            advice = f"Choose from: {own}." if own else "Ask an owner or admin of the organization."
            raise NotPermitted(f"Your limits do not include the stage “{stage}”. {advice}", field="stage")

    def require_all(self, permissions: frozenset[Permission]) -> None:
        """Raise `NotPermitted` for the first of these permissions that the actor lacks."""
        for permission in sorted(permissions):
            self.require(permission)

    @property
    def is_suspended_for_debt(self) -> bool:
        """Whether paying would lift the organization's suspension."""
        return self.suspension_reason == DEBT_REASON

    @property
    def sees_only_tasks(self) -> bool:
        """Whether this is a task worker, even while the organization is suspended."""
        return self.permissions | self.withheld == {Permission.TASKS_WORK}

    @property
    def may_create_clusters(self) -> bool:
        """Whether the actor has the permission, and a stage for a new cluster."""
        return Permission.CLUSTERS_WRITE in self.permissions and (not self.limits or bool(self.limits.stages))

    def for_revoking(self) -> Actor:
        """Return the actor with its whole role. A suspended team must be able to take an intruder's access away."""
        return replace(self, permissions=self.permissions | self.withheld, suspension_reason="", is_closing=False)

    def require_role(self, *roles: OperatorRole) -> None:
        """Raise `NotPermitted` unless this is an operator with one of these roles."""
        if self.operator_roles.isdisjoint(roles):
            names = " or ".join(f"“{role}”" for role in roles)
            raise NotPermitted(f"This needs the operator role {names}. A superuser assigns roles.")

    def _require_membership(self, **details: Any) -> None:
        if self.has_lost_organization:
            raise NotPermitted(
                "You are no longer a member of the organization that this session was using. Choose another one in "
                "the console or with the header X-Organization. GET /api/v1/organizations lists yours.",
                **details,
            )

    def _explain_missing(self, permission: Permission) -> str:
        if self.limits and permission not in KEPT_WHILE_LIMITED:
            return "This concerns the whole organization, and your access is limited to some clusters. Ask its owner."
        if self.login_scopes is not None and permission in API_SCOPES - self.login_scopes:
            return f"This login lacks the scope “{permission}”. Log in again, and request it."
        if self.kind is PrincipalKind.OPERATOR:
            return f"An operator’s access to an organization does not include “{permission}”."
        if self.kind is not PrincipalKind.CREDENTIAL:
            *others, last = (
                role.replace("_", " ").capitalize() for role in PERMISSIONS if permission in PERMISSIONS[role]
            )
            if not others and self.is_confined:
                return "Only the organization’s owner can do this, after signing in with a password or passkey."
            if not others:
                return "Only the organization’s owner can do this."
            return f"This needs the role {', '.join(others)} or {last}. Ask an owner or admin of the organization."
        if permission in API_SCOPES:
            return f"This token lacks the scope “{permission}”. Request it with an API credential that has this scope."
        return f"This requires “{permission}”, which no API credential can have. Use the console instead."

    @property
    def organization(self) -> UUID:
        """The current organization's id. Raises `NotPermitted` if none is selected."""
        if self.organization_id is None:
            self._require_membership()
            raise NotPermitted("Choose an organization first. This action requires one.")
        return self.organization_id


SYSTEM = Actor(kind=PrincipalKind.SYSTEM, principal_id="", label="Flowplane")
