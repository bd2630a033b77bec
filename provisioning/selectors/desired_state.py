"""Translate a cluster's row into the desired and the observed state that the planner reads."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from django.conf import settings

from provisioning import conditions
from provisioning.domain.enums import (
    ConditionType,
    is_true,
)
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import (
    BackupRef,
    DesiredCluster,
    DesiredData,
    DesiredPlacement,
    DesiredRelease,
    DesiredRevocation,
    DesiredSize,
    Gateway,
    Lifecycle,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
)
from provisioning.models import Backup, Cluster, Release


def lifecycle_at(row: Cluster, now: datetime) -> Lifecycle:
    """Return the effective lifecycle. A deleted cluster is suspended until its undo window closes."""
    lifecycle = Lifecycle(row.lifecycle)
    if lifecycle is Lifecycle.DELETED and row.delete_after is not None and row.delete_after > now:
        return Lifecycle.SUSPENDED
    return lifecycle


def desired_of(
    row: Cluster, *, lifecycle: Lifecycle, backup: int | None = None, is_before_release_change: bool = False
) -> DesiredCluster:
    """Return the desired state with the given lifecycle.

    With the row's relations loaded, only a cluster with replicas needs a query.

    Args:
        backup: the number of a pending backup.
        is_before_release_change: that backup precedes an upgrade or downgrade. The previous release stays desired
            until it completes.
    """
    release = row.release
    if is_before_release_change and row.previous_release is not None:
        release = row.previous_release
    return DesiredCluster(
        cluster_id=row.pk,
        spec_generation=row.spec_generation,
        lifecycle=lifecycle,
        release=_desired_release(release, has_replicas=row.size.replication_factor > 1),
        size=DesiredSize(
            nodes=row.size.nodes,
            partitions=row.desired_partitions,
            replication_factor=row.size.replication_factor,
            memory_mib=row.size.memory_mib,
            heap_mib=row.size.heap_mib,
            disk_mib=row.size.disk_mib,
            cpu_millis=row.size.cpu_millis,
            cells=row.size.cells,
        ),
        expanded_disk_mib=row.expanded_disk_mib,
        audience=row.audience.value,
        revocation=DesiredRevocation(row.audience.revoked_below_version, row.audience.version_revocation_number),
        host_name=host_name_of(row),
        data=DesiredData(row.timeline, ref_of(row.data_source) if row.data_source else None),
        backup=BackupRef(row.pk, backup) if backup is not None else None,
        gateway=Gateway(row.size.gateway),
        manifest=manifest_of(row),
        requires_data=row.requires_data,
        new_cells=_count_new_cells(row),
        may_roll_back=row.is_rolling_out or row.previous_size_id is not None,
        requested_restarts=row.requested_restarts,
        archives_log=row.archive_days > 0 and supports(release.version, Feature.LOG_ARCHIVE),
        message_partitions=row.message_partitions if _has_grown(row) else 0,
        placement=_placement_of(row),
        keeps_connector_jobs=row.keeps_connector_jobs and supports(release.version, Feature.CONNECTORS),
        sleeps_when_unused=row.sleeps_when_unused and not row.sleep_obstacle,
        sleeps_with_webhooks=row.sleeps_with_webhooks,
        token_url=settings.TOKEN_URL,
        console_url=f"{settings.PUBLIC_URL}/clusters/{row.pk}",
    )


def _placement_of(row: Cluster) -> DesiredPlacement:
    return DesiredPlacement(
        number=row.placement,
        owner_url=f"{settings.PUBLIC_URL}/placement?cluster={row.pk}",
        client_port=row.client_port if row.home_domain else 0,
        earlier_audiences=tuple(f"{row.pk}/{version}" for version in accepted_token_versions(row)[:-1]),
    )


def accepted_token_versions(row: Cluster) -> list[int]:
    """Return the versions of the tokens that the engine accepts, with the current one last."""
    current = row.audience.token_version
    return row.token_versions if row.token_versions[-1:] == [current] else [current]


def _count_new_cells(row: Cluster) -> int:
    return max(0, row.size.cells - row.cells_with_data) if row.requires_data else 0


def _has_grown(row: Cluster) -> bool:
    return row.desired_partitions != row.message_partitions


def _desired_release(release: Release, *, has_replicas: bool) -> DesiredRelease:
    # Only the later of two releases says that they can run side by side. A rollback needs the other direction.
    later = Release.objects.filter(rolls_from__contains=[release.pk]).order_by("pk") if has_replicas else ()
    return DesiredRelease(
        version=release.version,
        rolls_from=(*release.rolls_from, *(row.pk for row in later)),
        upgrades_from=tuple(release.upgrades_from),
    )


def ref_of(backup: Backup) -> BackupRef:
    """Return a backup's location in the store."""
    return BackupRef(backup.cluster_id, backup.number)


def manifest_of(row: Cluster) -> dict[str, str]:
    """Return the names and ids needed to recreate the cluster's row. They include no engine data."""
    return {
        "organization": str(row.organization_id),
        "name": row.name,
        "stage": row.stage,
        "plan_type": row.size_id,
        "channel": row.channel_id,
        "release": row.release_id,
        "partitions": str(row.desired_partitions),
        "data_epoch": str(row.timeline),
        "data_source": f"{row.data_source.cluster_id}/{row.data_source.number}" if row.data_source else "",
        "lifecycle": str(row.lifecycle),
        "drill": "yes" if row.drill_of_id else "",
        # Absent when off, so that the manifests of existing clusters stay as they are.
        **({"archive_days": str(row.archive_days)} if row.archive_days else {}),
        **({"message_partitions": str(row.message_partitions)} if _has_grown(row) else {}),
        **({"disk_mib": str(row.expanded_disk_mib)} if row.expanded_disk_mib else {}),
        **({"labels": " ".join(row.required_labels)} if row.required_labels else {}),
        **({"placement": str(row.placement), "domain": row.home_domain} if row.placement else {}),
        **({"restarts": str(row.requested_restarts)} if row.requested_restarts else {}),
        **(
            {"suspended": "cluster" if row.suspension_reason else "organization"}
            if row.is_suspended_by_operator
            else {}
        ),
        **({"resumes": "yes"} if row.resumes_when_lifted else {}),
    }


def host_name_of(row: Cluster) -> str:
    """Return the engine's host name, such as 5f0c….local.flowplane.internal."""
    return f"{row.pk}.{row.home_domain or row.region.domain}"


def last_observed(row: Cluster) -> ObservedCluster:
    """Rebuild the observed state from the row, to forecast steps without calling the region."""
    stored = conditions.from_json(row.conditions)
    desired = desired_of(row, lifecycle=Lifecycle.RUNNING)
    available = row.health.serves
    running = (available or is_true(stored, ConditionType.APPLIED)) and Lifecycle(row.lifecycle) is Lifecycle.RUNNING
    node = ObservedNode(
        0,
        running=running,
        digest=desired.digest,
        release=row.release_id,
        responds=running,
        healthy=available,
        is_single=row.layout.replication_factor == row.layout.cells == 1,
    )
    exists = row.observed_generation > 0
    return ObservedCluster(
        exists=exists,
        nodes=tuple(replace(node, node_id=node_id) for node_id in desired.node_ids) if exists else (),
        available=available,
        release=ReleaseState.READY if row.was_healthy else ReleaseState.ABSENT,
    )
