"""Request serializers, and response schemas for the OpenAPI document."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema_serializer
from rest_framework import serializers

from billing.api.prices import PriceRuleSchema
from provisioning.api.times import InstantField
from provisioning.domain.enums import (
    BackupReason,
    BackupState,
    ConditionStatus,
    ConditionType,
    OperationKind,
    OperationState,
    Phase,
    Stage,
    StepKind,
    StepState,
)
from provisioning.domain.placement import LABEL, MAX_LABELS
from provisioning.domain.spec import Gateway, Lifecycle
from provisioning.domain.verdicts import Verdict
from provisioning.policy import DEFAULT_ARCHIVE_DAYS
from provisioning.services.validation import SCHEDULE_BOUNDS
from tenants.actor import PrincipalKind
from tenants.api.base import StrictSerializer
from tenants.api.fields import ExpiryField, NameField, documented, one_of
from tenants.api.serializers import NewCredentialShape, NewSecretShape

# Longer than any valid value. The services validate and word the errors; this only rejects oversized input.
_MAX_TEXT = 1000

_Stage = one_of(Stage)
_Labels = documented(
    serializers.ListField, type="array", maxItems=MAX_LABELS, items={"type": "string", "pattern": f"^{LABEL.pattern}$"}
)


def _schedule_field(name: str, help_text: str) -> serializers.IntegerField:
    low, high = SCHEDULE_BOUNDS[name]
    bounded = documented(serializers.IntegerField, type="integer", minimum=low, maximum=high)
    return bounded(required=False, help_text=help_text)


# --- Requests --------------------------------------------------------------------------------------------------------


class ClusterCreation(StrictSerializer):
    """A request for a new cluster.

    `release` defaults to the channel's default. For a copy, it defaults to the release that wrote the data, if the
    channel still has that.
    """

    name = NameField(allow_blank=False)
    stage = _Stage(max_length=_MAX_TEXT)
    region = serializers.CharField(
        max_length=_MAX_TEXT,
        required=False,
        default="",
        allow_blank=True,
        help_text=(
            "Default: the least utilized open region that has all the labels. With `from_backup` and no labels, the "
            "backup's region is preferred."
        ),
    )
    labels = _Labels(
        child=serializers.CharField(max_length=_MAX_TEXT),
        required=False,
        default=list,
        help_text="Labels that the region must have, such as country=de. A copy also gets its original's.",
    )
    plan_type = serializers.CharField(source="size", max_length=_MAX_TEXT)
    channel = serializers.CharField(max_length=_MAX_TEXT)
    release = serializers.CharField(max_length=_MAX_TEXT, required=False, default="", allow_blank=True)
    from_backup = serializers.UUIDField(
        required=False,
        default=None,
        allow_null=True,
        help_text="Create the cluster from this backup, in any region. The size must have the same partition count.",
    )
    from_cluster = serializers.UUIDField(
        required=False,
        allow_null=True,
        help_text="Create a copy of this cluster as it was at `as_of`. It may be suspended, damaged or deleted.",
    )
    as_of = InstantField("The time of `from_cluster` to copy.", required=False, allow_null=True)
    archive_days = _schedule_field(
        "archive_days",
        f"Days of point-in-time recovery; 0 for off. Default: {DEFAULT_ARCHIVE_DAYS} for the stage `prod` if the "
        "release and the installation support it, otherwise 0.",
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Require at most one source of data, and all of it."""
        if attrs["from_backup"] and (attrs.get("from_cluster") or attrs.get("as_of")):
            raise serializers.ValidationError({"from_backup": ["Give either this, or `from_cluster` and `as_of`."]})
        for given, needed in (("from_cluster", "as_of"), ("as_of", "from_cluster")):
            if attrs.get(given) and not attrs.get(needed):
                raise serializers.ValidationError({needed: [f"This field is required with `{given}`."]})
        return attrs


class ClusterChange(StrictSerializer):
    """The cluster settings to change."""

    name = NameField(required=False, allow_blank=False)
    stage = _Stage(max_length=_MAX_TEXT, required=False)
    is_protected = serializers.BooleanField(required=False, help_text="Turning it off needs `clusters:delete`.")
    backup_every_hours = _schedule_field(
        "backup_every_hours",
        "Hours between backups; 0 for manual only. A new schedule starts with an immediate backup.",
    )
    backups_kept = _schedule_field("backups_kept", "The scheduled backups to keep. Fewer need `clusters:delete`.")
    drill_every_days = _schedule_field(
        "drill_every_days", "Days between restore tests of the newest backup; 0 for manual only."
    )
    archive_days = _schedule_field(
        "archive_days",
        "Days of point-in-time recovery; 0 for off. Turning it on or off restarts the engine. Fewer days permanently "
        "delete the older times, so lowering the value also needs the scope `clusters:delete`.",
    )


class Resize(StrictSerializer):
    """The cluster's new size."""

    plan_type = serializers.CharField(source="size", max_length=_MAX_TEXT)


class Upgrade(StrictSerializer):
    """The release to upgrade to. It must be one of the cluster's `upgrades`."""

    release = serializers.CharField(max_length=_MAX_TEXT)
    without_backup = serializers.BooleanField(
        required=False, default=False, help_text="If true, skip the backup before the upgrade."
    )


class Downgrade(StrictSerializer):
    """The release to downgrade to. It must be one of the cluster's `downgrades`."""

    release = serializers.CharField(max_length=_MAX_TEXT)
    without_backup = serializers.BooleanField(
        required=False, default=False, help_text="If true, skip the backup before the downgrade."
    )


class NewEngineStart(StrictSerializer):
    """The cluster's size on the new engine."""

    plan_type = serializers.CharField(
        source="size",
        max_length=_MAX_TEXT,
        required=False,
        help_text="Default: the current size. Required if the new engine cannot run its layout.",
    )


class BackupRestore(StrictSerializer):
    """The backup to restore."""

    backup = serializers.UUIDField(source="backup_id")


class TimeRestore(StrictSerializer):
    """The point in time to restore."""

    as_of = InstantField("The time whose data the cluster gets.")


class CredentialCreation(StrictSerializer):
    """A credential for one cluster."""

    name = NameField(allow_blank=False)
    expires_at = ExpiryField()


# --- Responses -------------------------------------------------------------------------------------------------------


class ChangesField(serializers.DictField):
    """Field -> [before, after]."""

    def __init__(self) -> None:
        pair = serializers.ListField(child=serializers.JSONField(allow_null=True), min_length=2, max_length=2)
        super().__init__(child=pair, help_text="Field -> [before, after].")


class ConditionSchema(serializers.Serializer[Any]):
    """One fact about a cluster."""

    type = serializers.ChoiceField(choices=[item.value for item in ConditionType])
    status = serializers.ChoiceField(choices=[item.value for item in ConditionStatus])
    reason = serializers.CharField()
    message = serializers.CharField(allow_blank=True)
    observed_generation = serializers.IntegerField()
    last_transition_at = serializers.CharField()


class EndpointSchema(serializers.Serializer[Any]):
    """Where clients reach the engine, over TLS."""

    grpc = serializers.CharField(help_text="host:port")
    rest = serializers.CharField(
        allow_null=True, help_text="The URL in front of `/v2`; null if the release serves no REST."
    )


class SizeSchema(serializers.Serializer[Any]):
    """A cluster's layout and resources. Memory and disk are in MiB per node."""

    brokers = serializers.IntegerField()
    partitions = serializers.IntegerField()
    replication_factor = serializers.IntegerField()
    memory_mib = serializers.IntegerField()
    disk_mib = serializers.IntegerField()


class ProofSchema(serializers.Serializer[Any]):
    """The result of the cluster's last successful restore test."""

    backup = serializers.UUIDField()
    verified_at = serializers.DateTimeField()
    recovery_seconds = serializers.FloatField(help_text="Time from the request until the copy was healthy.")
    loss_seconds = serializers.FloatField(help_text="Data loss: the backup's age when the test started.")


class DataSourceSchema(serializers.Serializer[Any]):
    """The backup that a cluster's data came from."""

    backup = serializers.UUIDField()
    cluster_id = serializers.UUIDField(help_text="The cluster that was backed up.")


class FormerEngineSchema(serializers.Serializer[Any]):
    """An engine that Flowplane ran before it had its own, or that engine's remaining data."""

    release = serializers.CharField()
    reason = serializers.CharField(help_text="Why Flowplane does not manage it.")
    is_running = serializers.BooleanField(allow_null=True, help_text="As of `seen_at`; null before the first check.")
    seen_at = serializers.DateTimeField(allow_null=True)
    data_locations = serializers.ListField(child=serializers.CharField(), help_text="Its folders or volumes.")
    backups = serializers.IntegerField(help_text="The number of its completed backups in the store.")


class ClusterSchema(serializers.Serializer[Any]):
    """An engine cluster.

    It is in its desired state when `observed_generation` equals `spec_generation` and both UpToDate and Available are
    True. Available alone means that clients are being served, which includes during a rolling restart.
    """

    id = serializers.UUIDField()
    name = serializers.CharField()
    stage = serializers.ChoiceField(choices=[item.value for item in Stage])
    region = serializers.CharField()
    plan_type = serializers.CharField()
    channel = serializers.CharField()
    release = serializers.CharField()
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
    partitions = serializers.IntegerField()
    size = SizeSchema()
    lifecycle = serializers.ChoiceField(choices=[item.value for item in Lifecycle])
    phase = serializers.ChoiceField(
        choices=[item.value for item in Phase], help_text="For display only. Do not branch on it."
    )
    labels = serializers.ListField(
        child=serializers.CharField(), help_text="Labels that its region, and that of each copy, must have."
    )
    is_protected = serializers.BooleanField()
    delete_after = serializers.DateTimeField(allow_null=True)
    spec_generation = serializers.IntegerField()
    observed_generation = serializers.IntegerField()
    conditions = ConditionSchema(many=True)
    endpoint = EndpointSchema(allow_null=True)
    backup_every_hours = serializers.IntegerField(help_text="Hours between backups; 0 for manual only.")
    backups_kept = serializers.IntegerField(help_text="The number of scheduled backups to keep.")
    drill_every_days = serializers.IntegerField(help_text="Days between restore tests; 0 for manual only.")
    archive_days = serializers.IntegerField(help_text="Days of point-in-time recovery; 0 for off.")
    next_backup_at = serializers.DateTimeField(allow_null=True)
    next_drill_at = serializers.DateTimeField(allow_null=True)
    last_backup_at = serializers.DateTimeField(
        allow_null=True, help_text="Time of the newest completed backup in the store, without those of a point in time."
    )
    last_verified_backup = ProofSchema(allow_null=True)
    data_source = DataSourceSchema(allow_null=True, help_text="Null if the data did not come from a backup.")
    drill_of = serializers.UUIDField(
        allow_null=True, help_text="For a temporary copy, the backup being tested. Lists omit these copies."
    )
    created_at = serializers.DateTimeField()
    current_operation = serializers.UUIDField(allow_null=True)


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


class OperationActorSchema(serializers.Serializer[Any]):
    """The actor that requested the operation."""

    kind = serializers.ChoiceField(choices=[item.value for item in PrincipalKind])
    label = serializers.CharField()  # type: ignore[assignment]  # a field of that name, not the field's label


class OperationErrorSchema(serializers.Serializer[Any]):
    """The error that failed the operation, or the last error of its current step."""

    code = serializers.CharField()
    message = serializers.CharField()


class StepSchema(serializers.Serializer[Any]):
    """One step of an operation."""

    kind = serializers.ChoiceField(choices=[item.value for item in StepKind])
    title = serializers.CharField()
    state = serializers.ChoiceField(choices=[item.value for item in StepState])
    waits_for = serializers.CharField(allow_blank=True)
    started_at = serializers.DateTimeField(allow_null=True)
    finished_at = serializers.DateTimeField(allow_null=True)
    seconds = serializers.FloatField(allow_null=True)
    attempts = serializers.IntegerField()


class ReceiptSchema(serializers.Serializer[Any]):
    """The deletion report. It is written before the removal, and accurate once that has succeeded without an error."""

    removed = serializers.ListField(child=serializers.CharField(), help_text="The kind and name of each resource.")
    kept = serializers.ListField(
        child=serializers.CharField(),
        help_text="The backups and the log archive that are still kept. An entry moves to `removed` when it is gone.",
    )
    archive_kept_until = serializers.DateTimeField(
        allow_null=True, help_text="When the log archive expires. Null if none is kept."
    )
    store_emptied_at = serializers.DateTimeField(
        allow_null=True,
        help_text="When the last backup was gone: the store was seen to hold nothing of the cluster, old versions of "
        "objects included. Null until then.",
    )
    store_error = serializers.CharField(allow_blank=True, help_text="Why the store refuses to delete. Usually empty.")


class OperationSchema(serializers.Serializer[Any]):
    """An accepted change and its progress."""

    id = serializers.UUIDField()
    cluster_id = serializers.UUIDField()
    drill_of = serializers.UUIDField(
        allow_null=True,
        help_text="For a restore test, the backup being tested. `cluster_id` is then the temporary copy.",
    )
    kind = serializers.ChoiceField(choices=[item.value for item in OperationKind])
    changes = ChangesField()
    receipt = ReceiptSchema(allow_null=True)
    state = serializers.ChoiceField(choices=[item.value for item in OperationState])
    verdict = serializers.ChoiceField(choices=[item.value for item in Verdict], allow_null=True)
    percent = serializers.IntegerField(min_value=0, max_value=100)
    waits_for = serializers.CharField(allow_blank=True)
    spec_generation = serializers.IntegerField()
    actor = OperationActorSchema()
    created_at = serializers.DateTimeField()
    started_at = serializers.DateTimeField(allow_null=True)
    finished_at = serializers.DateTimeField(allow_null=True)
    error = OperationErrorSchema(allow_null=True)
    steps = StepSchema(many=True)
    can_cancel = serializers.BooleanField()
    can_retry = serializers.BooleanField()
    can_force = serializers.BooleanField(help_text="True for a stuck or failed deletion that can be forced.")
    attempts = serializers.IntegerField()


class CreatedClusterSchema(serializers.Serializer[Any]):
    """A new cluster and the operation that provisions it."""

    cluster = ClusterSchema()
    operation = OperationSchema()


class ForeseenStepSchema(serializers.Serializer[Any]):
    """A step that the change is expected to take."""

    kind = serializers.ChoiceField(choices=[item.value for item in StepKind])
    title = serializers.CharField()


class CostSchema(serializers.Serializer[Any]):
    """What a cluster adds to a month of 730 hours, in the currency's minor unit and without tax."""

    currency = serializers.CharField()
    monthly_before = serializers.IntegerField()
    monthly_after = serializers.IntegerField()
    on_top = PriceRuleSchema(many=True, help_text="What is billed by use, in addition.")


class PreviewSchema(serializers.Serializer[Any]):
    """A preview of a change, returned for `?dry_run=true`."""

    steps = ForeseenStepSchema(many=True)
    changes = ChangesField()
    reversible = serializers.BooleanField(help_text="Whether the change can be fully undone after it has completed.")
    way_back = serializers.CharField(
        allow_blank=True, help_text="How to undo the change, and until when. Empty if nothing would change."
    )
    expected_seconds = serializers.FloatField(help_text="How long the steps usually take, after any wait.")
    waits_for = serializers.CharField(
        allow_blank=True, help_text="What would delay the steps, such as region maintenance. Usually empty."
    )
    interrupts_engine = serializers.BooleanField()
    warnings = serializers.ListField(
        child=serializers.CharField(), help_text="What the change deletes, leaves unguarded, or does not bring back."
    )
    backups_deleted = serializers.IntegerField(help_text="How many existing backups it deletes, at once or later.")
    cost = CostSchema(allow_null=True, help_text="Null without prices, or if nothing that is charged would change.")


class RegionSchema(serializers.Serializer[Any]):
    """A region that currently accepts new clusters."""

    slug = serializers.CharField()
    name = serializers.CharField()
    labels = serializers.ListField(
        child=serializers.CharField(), help_text="The region's properties, such as country=de."
    )
    releases = serializers.ListField(
        child=serializers.CharField(), allow_null=True, help_text="The only releases that it can run; null for any."
    )
    maintenance_since = serializers.DateTimeField(
        allow_null=True, help_text="When maintenance started. Changes are accepted and wait until it ends."
    )
    silent_since = serializers.DateTimeField(
        allow_null=True,
        help_text="When the region became unreachable. The state of its clusters is unknown, and changes wait.",
    )


@extend_schema_serializer(deprecate_fields=["gateway"])
class PlanTypeSchema(serializers.Serializer[Any]):
    """A cluster size: its layout and resources. Memory and disk are in MiB."""

    slug = serializers.CharField()
    name = serializers.CharField()
    brokers = serializers.IntegerField()
    partitions = serializers.IntegerField(help_text="Fixed when a cluster is created.")
    replication_factor = serializers.IntegerField()
    memory_mib = serializers.IntegerField()
    disk_mib = serializers.IntegerField()
    gateway = serializers.ChoiceField(
        choices=[item.value for item in Gateway],
        help_text="Always embedded: every node serves clients.",
    )
    is_available = serializers.BooleanField(help_text="False if the engine cannot run this size’s layout.")
    monthly_price = serializers.IntegerField(
        allow_null=True,
        help_text="What a new cluster adds to a month of 730 hours, in the currency’s minor unit and without tax. "
        "Null without prices, or if the caller has neither `clusters:write` nor `billing:read`.",
    )
    currency = serializers.CharField(allow_null=True)
    exceeds_limit = serializers.BooleanField(help_text="Whether the plan has too little memory or disk left for it.")


class ReleaseSchema(serializers.Serializer[Any]):
    """An engine release."""

    version = serializers.CharField()
    licence = serializers.CharField()
    licence_allows = serializers.CharField()
    upgrades_from = serializers.ListField(
        child=serializers.CharField(), help_text="The releases that can be upgraded to this one."
    )
    downgrades_to = serializers.ListField(
        child=serializers.CharField(), help_text="The earlier releases that can read this one's data and backups."
    )
    serves_rest = serializers.BooleanField(help_text="Whether its clusters have `endpoint.rest`: from 1.3.0 on.")


class ChannelSchema(serializers.Serializer[Any]):
    """A line of releases."""

    slug = serializers.CharField()
    name = serializers.CharField()
    default_release = serializers.CharField()
    releases = ReleaseSchema(many=True)


class CatalogueSchema(serializers.Serializer[Any]):
    """The options available for a new cluster."""

    regions = RegionSchema(many=True)
    plan_types = PlanTypeSchema(many=True)
    channels = ChannelSchema(many=True)
    stages = serializers.ListField(child=serializers.ChoiceField(choices=[item.value for item in Stage]))


class _Environment(serializers.Serializer[Any]):
    env = serializers.DictField(
        child=serializers.CharField(allow_null=True),
        allow_null=True,
        help_text="A client's environment variables, with paths on the Flowplane host. Null without an endpoint.",
    )
    env_files = serializers.DictField(
        child=serializers.CharField(),
        allow_null=True,
        help_text="Format -> env file, including this secret. Null without an endpoint, and in a replayed response.",
    )
    notice = serializers.CharField(
        required=False, help_text="Only in a replayed response: explains why the secret is omitted."
    )


class NewClusterCredentialSchema(NewCredentialShape, _Environment):
    """A cluster's new credential with its secret, which is shown only once."""


class NewClusterSecretSchema(NewSecretShape, _Environment):
    """A second secret, which is shown only once."""
