"""Build response bodies for clusters, backups, operations and the catalogue. Only the fields listed here are sent."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Any

from billing.api.prices import PriceRuleSchema
from provisioning.domain.enums import STEP_TITLES, Stage
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Gateway
from provisioning.policy import format_instant
from provisioning.selectors import (
    BackupDetail,
    Catalogue,
    ClusterDetail,
    FormerEngineDetail,
    OperationDetail,
    PointInTime,
    RestorableRange,
    StepDetail,
)
from provisioning.selectors.costs import CostChange, SizeOffers
from provisioning.services import Preview


def cluster(view: ClusterDetail) -> dict[str, Any]:
    """Serialize a cluster: its desired state, observed state and derived fields."""
    row = view.row
    return {
        "id": row.pk,
        "name": row.name,
        "stage": row.stage,
        "region": row.region_id,
        "labels": row.required_labels,
        "plan_type": row.size_id,
        "channel": row.channel_id,
        "release": row.release_id,
        "is_managed": view.is_managed,
        "former_engine": _former_engine(view.former_engine) if view.former_engine else None,
        "upgrades": list(view.upgrades),
        "downgrades": list(view.downgrades),
        "partitions": row.partitions,
        "size": {
            "brokers": row.size.nodes,
            "partitions": row.partitions,
            "replication_factor": row.size.replication_factor,
            "memory_mib": row.size.memory_mib,
            "disk_mib": row.size.disk_mib,
        },
        "lifecycle": row.lifecycle,
        "phase": view.phase,
        "is_protected": row.is_protected,
        "delete_after": None if row.is_deletion_paused else row.delete_after,
        "spec_generation": row.spec_generation,
        "observed_generation": row.observed_generation,
        "conditions": [asdict(condition) for condition in view.conditions],
        "endpoint": {"grpc": row.endpoint_grpc, "rest": row.endpoint_rest or None} if row.endpoint_grpc else None,
        "backup_every_hours": row.backup_every_hours,
        "backups_kept": row.backups_kept,
        "drill_every_days": row.drill_every_days,
        "archive_days": row.archive_days,
        "next_backup_at": row.backup_due_at if view.is_managed else None,
        "next_drill_at": row.drill_due_at if view.is_managed else None,
        "last_backup_at": view.backed_up_at,
        "last_verified_backup": {
            "backup": view.last_drill.backup_id,
            "verified_at": view.last_drill.verified_at,
            "recovery_seconds": round(view.last_drill.recovery_seconds, 3),
            "loss_seconds": round(view.last_drill.loss_seconds, 3),
        }
        if view.last_drill
        else None,
        "data_source": {"backup": row.data_source_id, "cluster_id": row.data_source.cluster_id}
        if row.data_source
        else None,
        "drill_of": row.drill_of_id,
        "created_at": row.created_at,
        "current_operation": view.current_operation_id,
    }


def _former_engine(view: FormerEngineDetail) -> dict[str, Any]:
    return {
        "release": view.release,
        "reason": view.reason,
        "is_running": view.is_running,
        "seen_at": view.observed_at,
        "data_locations": list(view.locations),
        "backups": view.backups,
    }


def backup(view: BackupDetail) -> dict[str, Any]:
    """Serialize a backup's metadata."""
    row = view.row
    return {
        "id": row.pk,
        "cluster_id": row.cluster_id,
        "cluster_name": row.cluster.name,
        "cluster_is_gone": view.is_cluster_gone,
        "region": row.cluster.region_id,
        "number": row.number,
        "reason": row.reason,
        "state": row.state,
        "release": row.release_id,
        "is_of_former_engine": view.is_of_former_engine,
        "brokers": row.nodes,
        "partitions": row.partitions,
        "replication_factor": row.replication_factor,
        "created_at": row.created_at,
        "as_of": _instant(row.as_of),
        "finished_at": row.finished_at,
        "error_message": row.error_message,
        "verified_at": row.verified_at,
        "recovery_seconds": None if row.recovery_seconds is None else round(row.recovery_seconds, 3),
        "loss_seconds": None if row.loss_seconds is None else round(row.loss_seconds, 3),
        "current_drill": view.drill_id,
    }


def archive(times: RestorableRange, point: PointInTime | None) -> dict[str, Any]:
    """Serialize the restorable times of a cluster, and what was running at one of them."""
    row = times.source.row
    return {
        "cluster_id": row.pk,
        "cluster_name": row.name,
        "cluster_is_gone": times.source.is_gone,
        "archive_days": row.archive_days,
        "earliest": _instant(times.earliest),
        "latest": _instant(times.latest),
        "unchanged_since": _instant(times.unchanged_since),
        "point": _point(point) if point else None,
    }


def _point(point: PointInTime) -> dict[str, Any]:
    counts = point.counts and {
        "counted_at": _instant(point.counts.at),
        "instances": point.counts.instances,
        "jobs": point.counts.jobs,
        "timers": point.counts.timers,
        "subscriptions": point.counts.subscriptions,
        "incidents": point.counts.incidents,
        "processes": point.counts.processes,
    }
    return {"as_of": _instant(point.as_of), "release": point.release, "partitions": point.partitions, "counts": counts}


def _instant(moment: datetime | None) -> str | None:
    return format_instant(moment) if moment else None


def _receipt(report: Mapping[str, Any]) -> dict[str, Any]:
    """Serialize a deletion report. Those of earlier releases say nothing about the store."""
    return {
        "removed": report["removed"],
        "kept": report["kept"],
        "archive_kept_until": report.get("archive_kept_until"),
        "store_emptied_at": report.get("store_emptied_at"),
        "store_error": report.get("store_error", ""),
    }


def operation(view: OperationDetail) -> dict[str, Any]:
    """Serialize an operation with its verdict and steps."""
    return {
        "id": view.id,
        "cluster_id": view.cluster_id,
        "drill_of": view.drill_of,
        "kind": view.kind,
        "changes": view.changes,
        "receipt": _receipt(view.deletion_report) if view.deletion_report else None,
        "state": view.state,
        "verdict": view.verdict,
        "percent": view.percent,
        "waits_for": view.waits_for,
        "spec_generation": view.spec_generation,
        "actor": {"kind": view.actor_kind, "label": view.actor_label},
        "created_at": view.created_at,
        "started_at": view.started_at,
        "finished_at": view.finished_at,
        "error": {"code": view.error_code, "message": view.error_message} if view.error_code else None,
        "steps": [_step(step) for step in view.steps],
        "can_cancel": view.can_cancel,
        "can_retry": view.can_retry,
        "can_force": view.can_force,
        "attempts": view.attempts,
    }


def _step(step: StepDetail) -> dict[str, Any]:
    return asdict(step) | {"seconds": None if step.seconds is None else round(step.seconds, 3)}


def preview(result: Preview) -> dict[str, Any]:
    """Serialize the result of a dry run."""
    return {
        "steps": [{"kind": step, "title": STEP_TITLES[step]} for step in result.steps],
        "changes": {name: list(pair) for name, pair in result.changes.items()},
        "reversible": result.is_reversible,
        "way_back": result.how_to_undo,
        "expected_seconds": round(result.expected_seconds, 1),
        "waits_for": result.waits_for,
        "interrupts_engine": result.interrupts_engine,
        "warnings": list(result.warnings),
        "backups_deleted": result.backups_deleted,
        "cost": _cost(result.cost) if result.cost else None,
    }


def _cost(cost: CostChange) -> dict[str, Any]:
    return {
        "currency": cost.prices.currency,
        "monthly_before": cost.before,
        "monthly_after": cost.after,
        "on_top": PriceRuleSchema(cost.on_top, many=True).data,
    }


def catalogue(options: Catalogue, offers: SizeOffers) -> dict[str, Any]:
    """Serialize the options available for a new cluster."""
    return {
        "regions": [
            {
                "slug": region.slug,
                "name": region.name,
                "labels": region.labels,
                "releases": region.installed_releases,
                "maintenance_since": region.maintenance_since,
                "silent_since": region.unreachable_since,
            }
            for region in options.regions
        ],
        "plan_types": [
            {
                "slug": size.slug,
                "name": size.name,
                "brokers": size.nodes,
                "partitions": size.partitions,
                "replication_factor": size.replication_factor,
                "memory_mib": size.memory_mib,
                "disk_mib": size.disk_mib,
                "gateway": Gateway.EMBEDDED,
                "is_available": size in options.sizes,
                "monthly_price": offers.by_size[size.slug].monthly_price,
                "currency": offers.currency,
                "exceeds_limit": offers.by_size[size.slug].exceeds is not None,
            }
            for size in (*options.sizes, *options.unsupported_sizes)
        ],
        "channels": [
            {
                "slug": channel.slug,
                "name": channel.name,
                "default_release": channel.default_release_id,
                "releases": [
                    {
                        "version": release.version,
                        "upgrades_from": release.upgrades_from,
                        "downgrades_to": release.downgrades_to,
                        "licence": release.licence,
                        "licence_allows": "Any stage and any use.",
                        "serves_rest": supports(release.version, Feature.REST),
                    }
                    for release in channel.releases.all()
                ],
            }
            for channel in options.channels
        ],
        "stages": list(Stage),
    }
