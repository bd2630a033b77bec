"""One run of an operator's action, which collects its operations or their previews."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any
from uuid import UUID

from provisioning.models import Cluster, Operation
from provisioning.services.cluster.previews import Preview, preview
from tenants.actor import Actor
from tenants.models import Organization
from tenants.roles import Permission

# Never those of the view.
_PERMISSIONS = frozenset(
    {
        Permission.CLUSTERS_READ,
        Permission.CLUSTERS_WRITE,
        Permission.CLUSTERS_DELETE,
        Permission.CREDENTIALS_WRITE,
        Permission.API_CREDENTIALS_WRITE,
    }
)


def within(operator: Actor, organization_id: UUID) -> Actor:
    """Return the actor with which an operator calls an organization's services. The caller has checked the role."""
    return replace(operator, organization_id=organization_id, permissions=_PERMISSIONS)


@dataclass(frozen=True, slots=True)
class ClusterEffect:
    """What an action does to one cluster: an operation, or in a dry run its preview."""

    cluster: Cluster
    operation_id: UUID | None = None
    preview: Preview | None = None


@dataclass(slots=True)
class ActionRun:
    """An action in progress, and then its result. `notes` say what the operations do not show."""

    actor: Actor
    reason: str
    is_dry_run: bool
    # A cluster's preview takes dozens of statements, which a caller that shows only the notes can spare.
    previews_clusters: bool = True
    effects: list[ClusterEffect] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    # They get the action's audit event and mail too.
    further_targets: list[Organization] = field(default_factory=list)

    def change(
        self, service: Callable[..., Operation], row: Cluster, *, how_to_undo: str = "", **arguments: Any
    ) -> None:
        """Call or preview a service that changes a cluster."""
        arguments |= {"actor": self.actor, "cluster_id": row.pk}
        if self.is_dry_run:
            if not self.previews_clusters:
                return
            found = preview(service, **arguments)
            effect = ClusterEffect(row, preview=replace(found, how_to_undo=how_to_undo or found.how_to_undo))
        else:
            effect = ClusterEffect(row, operation_id=service(**arguments).pk)
        self.effects.append(effect)
