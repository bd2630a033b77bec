"""Tell the restarts that Flowplane requests for a region's changed settings from those of a team."""

from __future__ import annotations

from uuid import UUID

from django.db.models import Q

from provisioning.domain.enums import OperationKind
from provisioning.models import Cluster

# Operations and the audit trail name one of these as the actor, and so say why.
NEW_STORE = "Flowplane (new backup store)"
NEW_SETTINGS = "Flowplane (new region settings)"
IS_AUTOMATIC_RESTART = Q(kind=OperationKind.RESTART, actor_label__in=(NEW_STORE, NEW_SETTINGS))


def is_automatic_restart(row: Cluster, kind: OperationKind | None, operation_id: UUID) -> bool:
    """Return whether this operation of the cluster is such a restart. Only a restart needs a query."""
    return kind == OperationKind.RESTART and row.operations.filter(IS_AUTOMATIC_RESTART, pk=operation_id).exists()
