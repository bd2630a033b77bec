"""Responses about backups and log archives."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.domain.enums import (
    BackupReason,
    BackupState,
)


class BackupSchema(serializers.Serializer[Any]):
    """The metadata of a cluster's backup. The data itself is in the backup store."""

    id = serializers.UUIDField()
    cluster_id = serializers.UUIDField()
    cluster_name = serializers.CharField()
    cluster_is_gone = serializers.BooleanField(
        help_text="True if the cluster was deleted. Backups outlive their cluster."
    )
    region = serializers.CharField()
    number = serializers.IntegerField(
        help_text="The engine's id for the backup. It increases within a cluster. A backup of a point in time has a "
        "random number below those of the others."
    )
    reason = serializers.ChoiceField(choices=[item.value for item in BackupReason])
    state = serializers.ChoiceField(choices=[item.value for item in BackupState])
    release = serializers.CharField(
        help_text="The release that wrote the backup. Restoring needs it, or one that it upgrades or downgrades to."
    )
    is_of_former_engine = serializers.BooleanField(help_text="If true, it can be kept or deleted, but not restored.")
    brokers = serializers.IntegerField()
    partitions = serializers.IntegerField()
    replication_factor = serializers.IntegerField()
    created_at = serializers.DateTimeField(help_text="The backup contains no changes made after this time.")
    as_of = serializers.DateTimeField(
        allow_null=True, help_text="For the reason `point_in_time`, the time whose data it holds. Otherwise null."
    )
    finished_at = serializers.DateTimeField(allow_null=True)
    error_message = serializers.CharField(allow_blank=True, help_text="Why the backup or its last restore test failed.")
    verified_at = serializers.DateTimeField(allow_null=True, help_text="When the last restore test succeeded.")
    recovery_seconds = serializers.FloatField(
        allow_null=True, help_text="Time from requesting that test until its copy was healthy."
    )
    loss_seconds = serializers.FloatField(allow_null=True, help_text="The age of its data when that test started.")
    current_drill = serializers.UUIDField(allow_null=True, help_text="The operation of the restore test in progress.")


class CountsSchema(serializers.Serializer[Any]):
    """What a cluster was running. The engine counts at each full minute."""

    counted_at = serializers.DateTimeField(help_text="When the engine recorded these numbers.")
    instances = serializers.IntegerField(help_text="Running process instances.")
    jobs = serializers.IntegerField(help_text="Open jobs.")
    timers = serializers.IntegerField()
    subscriptions = serializers.IntegerField(help_text="Waits for messages.")
    incidents = serializers.IntegerField(help_text="Open incidents.")
    processes = serializers.IntegerField(help_text="Deployed process versions.")


class PointInTimeSchema(serializers.Serializer[Any]):
    """A time that can be restored."""

    as_of = serializers.DateTimeField()
    release = serializers.CharField(help_text="Restoring needs it, or one that it upgrades or downgrades to.")
    partitions = serializers.IntegerField()
    counts = CountsSchema(allow_null=True, help_text="Null if the engine recorded none.")


class ArchiveSchema(serializers.Serializer[Any]):
    """The times that a cluster's log archive can restore. There may be gaps between the earliest and the latest."""

    cluster_id = serializers.UUIDField()
    cluster_name = serializers.CharField()
    cluster_is_gone = serializers.BooleanField(help_text="True if the cluster was deleted. It can still be copied.")
    archive_days = serializers.IntegerField(help_text="0 if point-in-time recovery is off.")
    earliest = serializers.DateTimeField(allow_null=True, help_text="Null if no time can be restored.")
    latest = serializers.DateTimeField(allow_null=True, help_text="Taking a backup extends the archive to now.")
    unchanged_since = serializers.DateTimeField(
        allow_null=True, help_text="Set if the engine confirms that nothing has changed since. `latest` is then now."
    )
    point = PointInTimeSchema(allow_null=True, help_text="The time that `as_of` names; null without that parameter.")
