"""Rows as the reconciler would leave them, for tests that do not run it."""

from __future__ import annotations

from typing import Any

from django.db.models.functions import Now

from provisioning.conditions import to_json
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupReason,
    BackupState,
    Condition,
    ConditionStatus,
    ConditionType,
    OperationState,
    StepState,
)
from provisioning.models import (
    Backup,
    Channel,
    Cluster,
    FleetUpgrade,
    MaintenanceWindow,
    Operation,
    PendingMaintenance,
    Region,
    Release,
)
from provisioning.policy.maintenance import GRACE, NOTICE
from provisioning.services.maintenance.pending import schedule
from tenants.db_time import database_now
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, PREVIOUS_RELEASE

_HEALTHY_CONDITIONS = (ConditionType.ACCEPTED, ConditionType.APPLIED, ConditionType.AVAILABLE, ConditionType.UP_TO_DATE)


def offer_release(version: str) -> None:
    """Offer an earlier release on every channel, as an installation that was upgraded from it does."""
    Release.objects.filter(pk=version).update(is_offered=True)
    Release.objects.get(pk=version).channels.set(Channel.objects.all())


def make_healthy(cluster: Cluster) -> Cluster:
    """Mark a cluster as converged and its open operation as completed."""
    conditions = [
        Condition(kind, ConditionStatus.TRUE, "Well", observed_generation=cluster.spec_generation)
        for kind in _HEALTHY_CONDITIONS
    ]
    Cluster.objects.filter(pk=cluster.pk).update(
        conditions=to_json(conditions), was_healthy=True, observed_generation=cluster.spec_generation
    )
    for operation in Operation.objects.filter(cluster=cluster, state__in=OPEN_STATES):
        operation.steps.update(state=StepState.DONE, started_at=Now(), finished_at=Now())
    Operation.objects.filter(cluster=cluster, state__in=OPEN_STATES).update(
        state=OperationState.SUCCEEDED, finished_at=Now()
    )
    cluster.refresh_from_db()
    return cluster


def put_on_former_engine(cluster: Cluster, /, **fields: Any) -> Cluster:
    """Convert a cluster into one that an earlier Flowplane release created."""
    release, _ = Release.objects.get_or_create(version="8.5.8", licence="zeebe-community-1.1", is_offered=False)
    Cluster.objects.filter(pk=cluster.pk).update(release=release, **fields)
    cluster.refresh_from_db()
    return cluster


def make_backup(cluster: Cluster, /, **overrides: Any) -> Backup:
    """Create a completed backup with the cluster's release and layout."""
    fields: dict[str, Any] = {
        "organization_id": cluster.organization_id,
        "number": 1 + Backup.objects.filter(cluster=cluster).count(),
        "reason": BackupReason.MANUAL.value,
        "state": BackupState.COMPLETED.value,
        "release_id": cluster.release_id,
        "nodes": cluster.size.nodes,
        "partitions": cluster.partitions,
        "replication_factor": cluster.size.replication_factor,
        "finished_at": Now(),
        **overrides,
    }
    return Backup.objects.create(cluster=cluster, **fields)


def offer_downgrade(release: str = PREVIOUS_RELEASE) -> None:
    """Offer an earlier release for a downgrade. The built-in catalogue has none across a data format."""
    offer_release(release)
    Release.objects.filter(pk=CURRENT_RELEASE).update(downgrades_to=[release])


def make_maintenance(cluster: Cluster) -> PendingMaintenance:
    """Give a cluster a window, and an upgrade in a week."""
    hours = {"weekdays": [2, 6], "starts": "02:00", "ends": "04:00", "time_zone": "Europe/Berlin"}
    MaintenanceWindow.objects.create(organization_id=cluster.organization_id, cluster_id=cluster.pk, **hours)
    rows, start = Cluster.objects.filter(pk=cluster.pk), database_now() + NOTICE
    return schedule(rows, "upgrade", target=LATER_RELEASE, reason="A <fix>", not_before=start, deadline=start + GRACE)[
        0
    ]


def make_fleet_upgrade(cluster: Cluster, state: str = "completed") -> FleetUpgrade:
    """Create a fleet upgrade that the cluster has passed."""
    waves = [{"number": 1, "title": "Volunteers", "counts": {"passed": 1}}]
    upgrade = FleetUpgrade.objects.create(release_id=CURRENT_RELEASE, reason="A fix", state=state, wave=1, waves=waves)
    upgrade.members.create(cluster=cluster, wave=1, source=PREVIOUS_RELEASE, target=CURRENT_RELEASE, status="passed")
    return upgrade


def offer_other_region(*, is_own_lost: bool = False) -> None:
    """Add a region to which the clusters of `pretend` can go without a DNS record."""
    Region.objects.create(slug="other", name="Other", backend="pretend", domain=Region.objects.get(pk="pretend").domain)
    if is_own_lost:
        Region.objects.filter(pk="pretend").update(lost_since=Now(), unreachable_since=Now())
