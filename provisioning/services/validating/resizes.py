"""Resizes, including those that add partitions or cells, or give a single node replicas.

A cluster can go back to `previous_size` until the resize is final. More partitions are final before the first node
gets them. In a conversion to replicas, only the engine knows whether it can still go back: a single node refuses to
start once the replicas may have acknowledged anything. So going back is itself a resize, which falls back to them.
"""

from __future__ import annotations

from copy import copy
from dataclasses import replace
from typing import Any

from provisioning import forecast
from provisioning import selectors as read
from provisioning.domain import layouts
from provisioning.domain.cells import monitors_need_one_cell
from provisioning.domain.data_loss import name_nodes
from provisioning.domain.enums import OperationKind
from provisioning.domain.health import NodeState
from provisioning.domain.spec import Lifecycle
from provisioning.errors import Fenced, NotAvailable, OperationInProgress, UnsupportedChange
from provisioning.models import Cluster, Size
from provisioning.policy.cells import NOT_RUNNING, SPARE_NODES
from provisioning.services.validating import limits
from provisioning.services.validating.validation import (
    ChangeValidator,
    ValidatedChange,
    get_size,
    require_health,
    require_runnable_size,
)


def validate_resize(size_slug: str) -> ChangeValidator:
    """Return a validator for a resize."""

    def validate(row: Cluster) -> ValidatedChange:
        size = get_size(size_slug)
        if size.pk == row.size_id:
            return ValidatedChange(OperationKind.RESIZE, {}, {}, steps=())
        if row.is_converting:
            raise OperationInProgress(
                "The cluster is changing between one node and several. Wait for that to finish, or cancel it while "
                "you still can. If the cluster is suspended, resume it."
            )
        require_runnable_size(size, row.release)
        if reason := layouts.resize_refusal(row.layout, size, row.release_id) or _cell_refusal(row, size):
            raise UnsupportedChange(f"This cluster cannot get the size “{size.slug}”. {reason}", field="plan_type")
        if layouts.growth_of(row.layout, size) and not row.requires_data:
            raise NotAvailable(
                "A cluster can get more partitions or replicas only once it has run. Wait for that, or delete it and "
                "create it with that size."
            )
        if layouts.growth_of(row.layout, size):
            _require_no_less_room(row.previous_size or row.size, size, row.expanded_disk_mib)
            _require_all_nodes_at_suspension(row)
        limits.require_capacity_to_resize(row, size)
        require_health(row, OperationKind.RESIZE, cured_nodes=_list_cured_nodes(row, size))
        change = plan_resize(row, size)
        return replace(change, fields={**change.fields, "outgrown_sizes": []})

    return validate


def _require_all_nodes_at_suspension(row: Cluster) -> None:
    """Refuse to grow a cluster that lacked a node when it stopped. New logs need all nodes, and cannot be removed."""
    lacking = [node.node_id for node in row.health.nodes if node.is_down or node.missing_seconds > 0]
    if lacking and not row.health.serves:
        raise NotAvailable(
            f"More partitions or replicas need every node, and the cluster last ran without {name_nodes(lacking)}. "
            "Keep their numbers for now, or try again when the cluster runs with all its nodes."
        )


def _list_cured_nodes(row: Cluster, size: Size) -> list[int]:
    """Return the nodes that a size retires, and those that may have failed for lack of the room that it adds."""
    if size.pk == row.previous_size_id:
        return list(range(row.size.nodes))
    node_ids = list(range(size.nodes, row.size.nodes))
    # More partitions could not be taken back if the node stayed down.
    if size.has_more_room_than(row.size, row.expanded_disk_mib) and not layouts.growth_of(row.layout, size):
        node_ids += row.health.list_nodes(NodeState.FAULTY)
    return node_ids


def _cell_refusal(row: Cluster, size: Size) -> str:
    gets_second_cell = size.cells > 1 and row.cells_with_data == 1
    if gets_second_cell and row.lifecycle != Lifecycle.RUNNING and monitors_need_one_cell(row.release_id):
        return NOT_RUNNING
    # The second cell's nodes would get the ids of the nodes without a log server, and find their data.
    has_spare_nodes = any(it.nodes > it.cells * it.replication_factor for it in (row.size, row.previous_size) if it)
    return SPARE_NODES if size.cells > 1 and has_spare_nodes else ""


def _require_no_less_room(current: Size, size: Size, expanded_disk_mib: int) -> None:
    """Refuse nodes that the data may not fit into, which would show only when the cluster can no longer go back."""
    if max(size.disk_mib, expanded_disk_mib) < current.disk_mib or size.memory_mib < current.memory_mib:
        raise UnsupportedChange(
            f"More partitions or replicas cannot be undone, so choose a size with at least {current.disk_mib:,} MiB of "
            f"disk and {current.memory_mib:,} MiB of memory. If the data needs less, first resize to smaller nodes.",
            field="plan_type",
        )


def plan_resize(row: Cluster, size: Size) -> ValidatedChange:
    """Return the change to a size that the cluster can take. It falls back to the last one with which it ran."""
    proven = row.size_id if row.is_converting else row.previous_size_id or row.size_id
    resized = copy(row)
    resized.size, resized.previous_size_id = size, proven if row.was_healthy and proven != size.pk else None
    steps = forecast.list_steps(read.desired_of(resized, lifecycle=Lifecycle(row.lifecycle)), read.last_observed(row))
    fields = {"size": size, "previous_size_id": resized.previous_size_id, "start_attempts": 0, "start_after": None}
    changes: dict[str, Any] = {"plan_type": [row.size_id, size.pk], **layouts.growth_of(row.layout, size)}
    return ValidatedChange(OperationKind.RESIZE, fields, changes, steps)


def begin_growth(row: Cluster, *, lacks_disk: bool) -> None:
    """Record that nodes may get the new layout from now on. The caller must hold the cluster's lease.

    Raises:
        Fenced: another reconciliation or a new change has taken over.
    """
    if row.size.replication_factor > row.layout.replication_factor:
        fields = _partition_fields(row) | {"is_converting": True}
    else:
        fields = final_size_fields(row) | {"rollout_deadline": None}
    if lacks_disk:
        fields["size_until_disk_id"] = row.size_until_disk_id or row.previous_size_id
    if not Cluster.objects.filter(pk=row.pk, fencing_token=row.fencing_token).update(**fields):
        raise Fenced("A newer change superseded this reconciliation.")
    # The rest of this reconciliation must not undo it.
    for name, value in fields.items():
        setattr(row, name, value)


def final_size_fields(row: Cluster) -> dict[str, Any]:
    """Return the fields that make a resize final."""
    return _partition_fields(row) | {"previous_size_id": None, "is_converting": False}


def previous_size_fields(row: Cluster) -> dict[str, Any]:
    """Return the fields that undo a failed resize. The plan's limits do not apply, because the engine must run."""
    return {
        "size_id": row.previous_size_id,
        "previous_size_id": row.size_id if row.is_gaining_replicas else None,
        "is_converting": row.is_gaining_replicas,
        "rollout_deadline": None,
    }


def _partition_fields(row: Cluster) -> dict[str, Any]:
    return {"partitions": row.desired_partitions, "original_partitions": row.message_partitions}
