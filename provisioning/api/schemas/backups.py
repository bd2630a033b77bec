"""Responses about backups and log archives."""

from __future__ import annotations

from typing import NamedTuple

from rest_framework import serializers

from provisioning.api.schemas.fields import RestorableTimeField, SecondsField
from provisioning.domain.enums import (
    BackupReason,
    BackupState,
)
from provisioning.selectors import PointInTime, RestorableRange
from tenants.api.response_schema import ResponseSchema


class BackupSchema(ResponseSchema):
    """The metadata of a cluster's backup. The data itself is in the backup store."""

    id = serializers.UUIDField(source="row.pk", help_text="Identifies the backup in routes, and in `from_backup`.")
    cluster_id = serializers.UUIDField(source="row.cluster_id", help_text="The cluster that was backed up.")
    cluster_name = serializers.CharField(
        source="row.cluster.name", help_text="What that cluster is called, or was when it was deleted."
    )
    cluster_is_gone = serializers.BooleanField(
        source="is_cluster_gone", help_text="True if the cluster was deleted. Backups outlive their cluster."
    )
    region = serializers.CharField(source="row.cluster.region_id", help_text="The `slug` of that cluster's region.")
    number = serializers.IntegerField(
        source="row.number",
        help_text="The engine's id for the backup. It increases within a cluster. A backup of a point in time has a "
        "random number below those of the others.",
    )
    reason = serializers.ChoiceField(
        source="row.reason",
        choices=[item.value for item in BackupReason],
        help_text="Why the backup was taken. `asked_for` is a manual backup.",
    )
    state = serializers.ChoiceField(
        source="row.state",
        choices=[item.value for item in BackupState],
        help_text="How far the backup is. Only a completed one can be restored.",
    )
    release = serializers.CharField(
        source="row.release_id",
        help_text="The release that wrote the backup. Restoring needs it, or one that it upgrades or downgrades to.",
    )
    is_of_former_engine = serializers.BooleanField(help_text="If true, it can be kept or deleted, but not restored.")
    brokers = serializers.IntegerField(source="row.nodes", help_text="How many nodes the cluster had.")
    partitions = serializers.IntegerField(source="row.partitions", help_text="How many partitions the backup holds.")
    replication_factor = serializers.IntegerField(
        source="row.replication_factor", help_text="How many copies of each partition's log the cluster kept."
    )
    cells = serializers.IntegerField(
        source="row.cells", help_text="Nodes and partitions are divided equally among the cells."
    )
    created_at = serializers.DateTimeField(
        source="row.created_at", help_text="The backup contains no changes made after this time."
    )
    as_of = RestorableTimeField(
        source="row.as_of",
        allow_null=True,
        help_text="For the reason `point_in_time`, the time whose data it holds. Otherwise null.",
    )
    finished_at = serializers.DateTimeField(
        source="row.finished_at", allow_null=True, help_text="When the backup ended. Null while it is being taken."
    )
    is_damaged = serializers.BooleanField(help_text="If true, it was completed, but a restore is expected to fail.")
    error_message = serializers.CharField(
        allow_blank=True, help_text="Why the backup is damaged, or why it or its last restore test failed."
    )
    verified_at = serializers.DateTimeField(
        source="row.verified_at", allow_null=True, help_text="When the last restore test succeeded."
    )
    recovery_seconds = SecondsField(
        source="row.recovery_seconds",
        allow_null=True,
        help_text="Time from requesting that test until its copy was healthy.",
    )
    loss_seconds = SecondsField(
        source="row.loss_seconds", allow_null=True, help_text="The age of its data when that test started."
    )
    current_drill = serializers.UUIDField(
        source="drill_id", allow_null=True, help_text="The operation of the restore test in progress."
    )


class CountsSchema(ResponseSchema):
    """What a cluster was running. The engine counts at each full minute."""

    counted_at = RestorableTimeField(source="at", help_text="When the engine recorded these numbers.")
    instances = serializers.IntegerField(help_text="Running process instances.")
    jobs = serializers.IntegerField(help_text="Open jobs.")
    timers = serializers.IntegerField(help_text="Timers that had yet to fire.")
    subscriptions = serializers.IntegerField(help_text="Waits for messages.")
    incidents = serializers.IntegerField(help_text="Open incidents.")
    processes = serializers.IntegerField(help_text="Deployed process versions.")


class PointInTimeSchema(ResponseSchema):
    """A time that can be restored."""

    as_of = RestorableTimeField(help_text="The time, in the form in which a restore takes it.")
    release = serializers.CharField(help_text="Restoring needs it, or one that it upgrades or downgrades to.")
    partitions = serializers.IntegerField(help_text="How many partitions the cluster had at that time.")
    counts = CountsSchema(allow_null=True, help_text="Null if the engine recorded none.")


class ArchiveDetail(NamedTuple):
    """The restorable times of a cluster, and what was running at one of them."""

    times: RestorableRange
    point: PointInTime | None


class ArchiveSchema(ResponseSchema):
    """The times that a cluster's log archive can restore. There may be gaps between the earliest and the latest."""

    cluster_id = serializers.UUIDField(source="times.source.row.pk", help_text="The cluster whose log is archived.")
    cluster_name = serializers.CharField(
        source="times.source.row.name", help_text="What that cluster is called, or was when it was deleted."
    )
    cluster_is_gone = serializers.BooleanField(
        source="times.source.is_gone", help_text="True if the cluster was deleted. It can still be copied."
    )
    archive_days = serializers.IntegerField(
        source="times.source.row.archive_days", help_text="0 if point-in-time recovery is off."
    )
    earliest = RestorableTimeField(
        source="times.earliest", allow_null=True, help_text="Null if no time can be restored."
    )
    latest = RestorableTimeField(
        source="times.latest", allow_null=True, help_text="Taking a backup extends the archive to now."
    )
    unchanged_since = RestorableTimeField(
        source="times.unchanged_since",
        allow_null=True,
        help_text="Set if the engine confirms that nothing has changed since. `latest` is then now.",
    )
    point = PointInTimeSchema(allow_null=True, help_text="The time that `as_of` names; null without that parameter.")
