"""What an owner can request for a former engine: to leave it, to stop it, and to delete its data."""

from __future__ import annotations

from uuid import UUID

from provisioning.domain.enums import OperationKind
from provisioning.former import validators
from provisioning.models import Operation
from provisioning.services.changes import apply_change
from tenants.actor import Actor


def start_on_new_engine(
    *, actor: Actor, cluster_id: UUID, size: str = "", expected_generation: int | None = None
) -> Operation:
    """Stop the former engine permanently, and start an empty new engine at its endpoint. The old data is kept.

    Raises:
        NoFormerEngine: the cluster never had one.
        InvalidSpec: the new engine does not run this size.
        LimitReached: the plan has no room for it.
    """
    validator = validators.validate_new_engine_start(size)
    return apply_change(actor, cluster_id, expected_generation, OperationKind.START_NEW_ENGINE, validator)


def stop_former_engine(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Stop the former engine permanently and keep its data. Raises `NoFormerEngine` if the cluster never had one."""
    validator = validators.validate_stop
    return apply_change(actor, cluster_id, expected_generation, OperationKind.STOP_FORMER, validator)


def delete_former_data(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Delete the former engine's folder or volumes. The cluster and its backups are kept.

    Raises:
        NoFormerEngine: the cluster never had one.
        FormerEngineRunning: the former engine must be stopped first.
        DeletionProtected: the protection must be turned off first.
        OperationInProgress: an operation on the new engine must finish first.
    """
    validator = validators.validate_data_deletion
    return apply_change(actor, cluster_id, expected_generation, OperationKind.DELETE_FORMER, validator)
