"""Responses about clusters."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from rest_framework import serializers

from provisioning.api.schemas.fields import SecondsField
from provisioning.api.schemas.operations import OperationSchema
from provisioning.domain.enums import (
    ConditionStatus,
    ConditionType,
    Phase,
    Stage,
)
from provisioning.domain.spec import Lifecycle
from provisioning.selectors import ClusterDetail
from tenants.api.response_schema import ResponseSchema


class ConditionSchema(ResponseSchema):
    """One fact about a cluster."""

    type = serializers.ChoiceField(
        choices=[item.value for item in ConditionType],
        help_text="Which fact this is. On a healthy cluster, `Stalled` and `Deleting` are False.",
    )
    status = serializers.ChoiceField(
        choices=[item.value for item in ConditionStatus],
        help_text="Whether the fact holds, or that Flowplane does not know.",
    )
    reason = serializers.CharField(help_text="Why it has this status, as a CamelCase word for programs.")
    message = serializers.CharField(allow_blank=True, help_text="Why it has this status, for people. It may be empty.")
    observed_generation = serializers.IntegerField(
        help_text="The cluster's `spec_generation` for which this was determined."
    )
    last_transition_at = serializers.CharField(help_text="When `status` last changed.")


class EndpointSchema(serializers.Serializer[Any]):
    """Where clients reach the engine, over TLS."""

    grpc = serializers.CharField(help_text="host:port")
    rest = serializers.CharField(
        allow_null=True, help_text="The URL in front of `/v2`; null if the release serves no REST."
    )


class SizeSchema(ResponseSchema):
    """A cluster's layout and resources. Memory and disk are in MiB per node."""

    brokers = serializers.IntegerField(source="size.nodes", help_text="How many nodes the cluster has.")
    partitions = serializers.IntegerField(
        help_text="How many partitions share the cluster's work, each with its own log."
    )
    replication_factor = serializers.IntegerField(
        source="size.replication_factor", help_text="How many copies of each partition's log are kept."
    )
    cells = serializers.IntegerField(
        source="size.cells", help_text="Nodes and partitions are divided equally among the cells."
    )
    memory_mib = serializers.IntegerField(source="size.memory_mib", help_text="The memory of each node, in MiB.")
    disk_mib = serializers.IntegerField(help_text="The size’s disk, or more after an expansion.")
    cpu_millis = serializers.IntegerField(source="size.cpu_millis", help_text="A node’s CPU share; 1000 is one core.")


class ProofSchema(ResponseSchema):
    """The result of the cluster's last successful restore test."""

    backup = serializers.UUIDField(source="backup_id", help_text="The id of the backup that was tested.")
    verified_at = serializers.DateTimeField(help_text="When the restore test succeeded.")
    recovery_seconds = SecondsField(help_text="Time from the request until the copy was healthy.")
    loss_seconds = SecondsField(help_text="Data loss: the backup's age when the test started.")


class DataSourceSchema(ResponseSchema):
    """The backup that a cluster's data came from."""

    backup = serializers.UUIDField(source="pk", help_text="The id of the backup that was restored.")
    cluster_id = serializers.UUIDField(help_text="The cluster that was backed up.")


class FormerEngineSchema(ResponseSchema):
    """An engine that Flowplane ran before it had its own, or that engine's remaining data."""

    release = serializers.CharField(help_text="The former engine's version.")
    reason = serializers.CharField(help_text="Why Flowplane does not manage it.")
    is_running = serializers.BooleanField(allow_null=True, help_text="As of `seen_at`; null before the first check.")
    seen_at = serializers.DateTimeField(
        source="observed_at",
        allow_null=True,
        help_text="When Flowplane last checked the engine. Null before the first check.",
    )
    data_locations = serializers.ListField(
        source="locations", child=serializers.CharField(), help_text="Its folders or volumes."
    )
    backups = serializers.IntegerField(help_text="The number of its completed backups in the store.")


class ClusterSchema(ResponseSchema):
    """An engine cluster.

    It is in its desired state when `observed_generation` equals `spec_generation` and both UpToDate and Available are
    True. Available alone means that clients are being served, which includes during a rolling restart.
    """

    id = serializers.UUIDField(
        source="row.pk", help_text="Identifies the cluster in routes. It stays when the cluster is renamed."
    )
    name = serializers.CharField(source="row.name", help_text="What the team calls the cluster.")
    stage = serializers.ChoiceField(
        source="row.stage",
        choices=[item.value for item in Stage],
        help_text="What the cluster is for. Access can be limited to stages.",
    )
    region = serializers.CharField(
        source="row.region_id", help_text="The `slug` of the region in which the cluster runs."
    )
    plan_type = serializers.CharField(
        source="row.size_id", help_text="The `slug` of the cluster's size, from the catalogue's `plan_types`."
    )
    channel = serializers.CharField(
        source="row.channel_id", help_text="The `slug` of the series of engine releases that the cluster follows."
    )
    release = serializers.CharField(
        source="row.release_id", help_text="The engine release that the cluster should run."
    )
    is_managed = serializers.BooleanField(
        help_text="False for a cluster on a release that Flowplane does not run any more; see `former_engine`."
    )
    former_engine = FormerEngineSchema(
        allow_null=True,
        help_text="Null if the cluster runs Flowplane's own engine and nothing remains of a former engine.",
    )
    upgrades = serializers.ListField(
        child=serializers.CharField(), help_text="Releases in its channel that it can be upgraded to now."
    )
    downgrades = serializers.ListField(
        child=serializers.CharField(), help_text="Releases in its channel that it can be downgraded to now."
    )
    partitions = serializers.IntegerField(
        source="row.partitions", help_text="How many partitions share the cluster's work, each with its own log."
    )
    size = SizeSchema(source="row", help_text="The nodes, memory and disk that the cluster has.")
    max_disk_gib = serializers.IntegerField(
        source="row.max_disk_gib", help_text="Each node’s disk grows by itself up to this; 0 for never."
    )
    max_size = serializers.CharField(allow_blank=True, help_text="It grows by itself up to this size; empty for never.")
    outgrown_sizes = serializers.ListField(
        source="row.outgrown_sizes",
        child=serializers.CharField(),
        help_text="The sizes that it has outgrown by itself since the last requested resize.",
    )
    growth_warnings = serializers.ListField(
        source="row.growth_warnings",
        child=serializers.CharField(),
        help_text="Why it does not get the disk or memory that it needs. Usually empty.",
    )
    lifecycle = serializers.ChoiceField(
        source="row.lifecycle",
        choices=[item.value for item in Lifecycle],
        help_text="What the cluster should be: running, suspended or deleted.",
    )
    phase = serializers.ChoiceField(
        choices=[item.value for item in Phase], help_text="For display only. Do not branch on it."
    )
    labels = serializers.ListField(
        source="row.required_labels",
        child=serializers.CharField(),
        help_text="Labels that its region, and that of each copy, must have.",
    )
    tags = serializers.DictField(
        source="row.tags",
        child=serializers.CharField(allow_blank=True),
        help_text="The team's own keys and values, for filters and usage exports.",
    )
    suspension_reason = serializers.CharField(
        source="row.suspension_reason",
        allow_blank=True,
        help_text="Empty unless an operator has suspended this cluster.",
    )
    recovers_automatically = serializers.BooleanField(
        source="row.recovers_automatically",
        help_text="Whether it is recovered without a request if its region is lost.",
    )
    is_protected = serializers.BooleanField(source="row.is_protected", help_text="If true, a deletion is refused.")
    sleeps_when_unused = serializers.BooleanField(
        source="row.sleeps_when_unused", help_text="Whether it may sleep while no client uses it."
    )
    sleeps_with_webhooks = serializers.BooleanField(
        source="row.sleeps_with_webhooks",
        help_text="Whether it may sleep on Kubernetes although a webhook's sender may give up.",
    )
    sleep_warning = serializers.CharField(
        source="row.sleep_warning",
        allow_blank=True,
        help_text="Why it cannot sleep although `sleeps_when_unused` is on. Usually empty.",
    )
    is_asleep = serializers.BooleanField(
        source="row.is_asleep", help_text="Whether it sleeps because it is unused. It is healthy, and a call wakes it."
    )
    delete_after = serializers.DateTimeField(
        allow_null=True, help_text="Until this time, its deletion can be undone. Null unless that is scheduled."
    )
    spec_generation = serializers.IntegerField(
        source="row.spec_generation", help_text="Counts the changes of the cluster's desired state."
    )
    observed_generation = serializers.IntegerField(
        source="row.observed_generation", help_text="The latest `spec_generation` on which Flowplane has acted."
    )
    conditions = ConditionSchema(many=True, help_text="Facts about the cluster, such as whether it serves clients.")
    endpoint = EndpointSchema(
        allow_null=True, help_text="Where clients connect. Null while the cluster has no address."
    )
    backup_every_hours = serializers.IntegerField(
        source="row.backup_every_hours", help_text="Hours between backups; 0 for manual only."
    )
    backups_kept = serializers.IntegerField(
        source="row.backups_kept", help_text="The number of scheduled backups to keep."
    )
    drill_every_days = serializers.IntegerField(
        source="row.drill_every_days", help_text="Days between restore tests; 0 for manual only."
    )
    archive_days = serializers.IntegerField(
        source="row.archive_days", help_text="Days of point-in-time recovery; 0 for off."
    )
    next_backup_at = serializers.DateTimeField(
        allow_null=True, help_text="When the next scheduled backup is due. Null without a schedule."
    )
    next_drill_at = serializers.DateTimeField(
        allow_null=True, help_text="When the next scheduled restore test is due. Null without a schedule."
    )
    last_backup_at = serializers.DateTimeField(
        source="backed_up_at",
        allow_null=True,
        help_text="Time of the newest completed backup in the store, without those of a point in time.",
    )
    last_verified_backup = ProofSchema(
        source="last_drill", allow_null=True, help_text="The last restore test that succeeded. Null if there is none."
    )
    data_source = DataSourceSchema(
        source="row.data_source", allow_null=True, help_text="Null if the data did not come from a backup."
    )
    drill_of = serializers.UUIDField(
        source="row.drill_of_id",
        allow_null=True,
        help_text="For a temporary copy, the backup being tested. Lists omit these copies.",
    )
    created_at = serializers.DateTimeField(source="row.created_at", help_text="When the cluster was requested.")
    current_operation = serializers.UUIDField(
        source="current_operation_id", allow_null=True, help_text="The id of the open operation. Null if there is none."
    )

    @staticmethod
    def read_delete_after(detail: ClusterDetail) -> datetime | None:
        return None if detail.row.is_deletion_paused else detail.row.delete_after

    @staticmethod
    def read_max_size(detail: ClusterDetail) -> str:
        return detail.row.max_size_id or ""

    @staticmethod
    def read_endpoint(detail: ClusterDetail) -> dict[str, Any] | None:
        row = detail.row
        return {"grpc": row.endpoint_grpc, "rest": row.endpoint_rest or None} if row.endpoint_grpc else None

    @staticmethod
    def read_next_backup_at(detail: ClusterDetail) -> datetime | None:
        return detail.row.backup_due_at if detail.is_managed else None

    @staticmethod
    def read_next_drill_at(detail: ClusterDetail) -> datetime | None:
        return detail.row.drill_due_at if detail.is_managed else None


class CreatedClusterSchema(serializers.Serializer[Any]):
    """A new cluster and the operation that provisions it."""

    cluster = ClusterSchema(help_text="The new cluster, which does not serve yet.")
    operation = OperationSchema(help_text="The creation, which you can follow until the cluster serves.")
