"""Finds the cluster that an audit event is about."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from provisioning.models import Backup, Cluster, Operation
from tenants.actor import Actor
from tenants.models import AuditEvent
from tenants.roles import Permission


class AuditedCluster(NamedTuple):
    """A cluster, which has no page once it is deleted."""

    id: UUID
    name: str
    deleted_at: datetime | None


def audited_clusters(actor: Actor, events: Iterable[AuditEvent]) -> dict[str, AuditedCluster]:
    """Return the cluster of each target that is or belongs to one, by the target's id. One query."""
    actor.require(Permission.AUDIT_READ)
    ids = {UUID(it.target_id) for it in events if it.target_kind in ("cluster", "backup", "operation", "credential")}
    clusters, own = Cluster.objects.for_organization(actor.organization), AuditedCluster._fields
    related = [f"cluster__{name}" for name in own]
    rows = (
        clusters.filter(pk__in=ids)
        .values_list("pk", *own)
        .union(
            clusters.filter(audience__credentials__in=ids).values_list("audience__credentials", *own),
            Backup.objects.for_organization(actor.organization).filter(pk__in=ids).values_list("pk", *related),
            Operation.objects.for_organization(actor.organization).filter(pk__in=ids).values_list("pk", *related),
        )
    )
    return {str(target): AuditedCluster(*cluster) for target, *cluster in rows}
