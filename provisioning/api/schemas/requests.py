"""Request bodies."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.domain.enums import (
    Stage,
)
from provisioning.domain.placement import LABEL, MAX_LABELS
from provisioning.domain.sizing import MAX_DISK_GIB
from provisioning.policy import DEFAULT_ARCHIVE_DAYS
from provisioning.services.validating.validation import SCHEDULE_BOUNDS
from tenants.api.base import StrictSerializer
from tenants.api.fields import ExpiryField, NameField, documented, one_of
from tenants.api.serializers import CredentialChangeBody
from tenants.api.times import InstantField
from tenants.cluster_scopes import KNOWN_SCOPES
from tenants.tags import (
    MAX_KEY_LENGTH,
    MAX_TAGS,
    MAX_VALUE_LENGTH,
)

# Longer than any valid value. The services validate and word the errors; this only rejects oversized input.
_SLEEPS = (
    "Let it sleep after 15 minutes without a client, and pay only for its storage meanwhile. That needs one node, and "
    "a region that can wake clusters: see `sleep_warning`. For a cluster that is protected or not for development, a "
    "person must turn it on in the console."
)
_WITH_WEBHOOKS = "On Kubernetes, let it sleep although a webhook's sender may give up while it wakes."
_MAX_TEXT = 1000

_Stage = one_of(Stage)
_Labels = documented(
    serializers.ListField, type="array", maxItems=MAX_LABELS, items={"type": "string", "pattern": f"^{LABEL.pattern}$"}
)


def _tags_field(purpose: str) -> serializers.DictField:
    return serializers.DictField(
        child=serializers.CharField(allow_blank=True, max_length=MAX_VALUE_LENGTH),
        required=False,
        help_text=f"{purpose} At most {MAX_TAGS}. A key has up to {MAX_KEY_LENGTH} characters, without `=`.",
    )


def _schedule_field(name: str, help_text: str) -> serializers.IntegerField:
    low, high = SCHEDULE_BOUNDS[name]
    bounded = documented(serializers.IntegerField, type="integer", minimum=low, maximum=high)
    return bounded(required=False, help_text=help_text)


def _max_disk_field() -> serializers.IntegerField:
    return serializers.IntegerField(
        min_value=0,
        max_value=MAX_DISK_GIB,
        required=False,
        help_text="Each node’s disk grows by itself up to this; 0 for never. A dry run shows the highest price.",
    )


def _max_size_field() -> serializers.CharField:
    return serializers.CharField(
        max_length=_MAX_TEXT,
        required=False,
        allow_blank=True,
        help_text="When memory runs short, the cluster is resized up to this size of the same layout; empty for never.",
    )


class ClusterCreation(StrictSerializer):
    """A request for a new cluster.

    `release` defaults to the channel's default. For a copy, it defaults to the release that wrote the data, if the
    channel still has that.
    """

    name = NameField(allow_blank=False, help_text="What your team calls the cluster. You can change it later.")
    stage = _Stage(max_length=_MAX_TEXT, help_text="What the cluster is for. Access can be limited to stages.")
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
    tags = _tags_field("Your own keys and values, for filters and usage exports.")
    plan_type = serializers.CharField(
        source="size",
        max_length=_MAX_TEXT,
        help_text="The `slug` of the cluster's size, from the catalogue's `plan_types`.",
    )
    disk_gib = serializers.IntegerField(
        min_value=1,
        max_value=MAX_DISK_GIB,
        required=False,
        help_text="Each node’s disk. Default: the size’s, or for a copy at least its original’s expanded disk.",
    )
    max_disk_gib = _max_disk_field()
    max_size = _max_size_field()
    channel = serializers.CharField(
        max_length=_MAX_TEXT, help_text="The `slug` of the series of engine releases that the cluster follows."
    )
    release = serializers.CharField(
        max_length=_MAX_TEXT,
        required=False,
        default="",
        allow_blank=True,
        help_text="One of the channel's engine releases. Usually you omit it for the default.",
    )
    from_backup = serializers.UUIDField(
        required=False,
        default=None,
        allow_null=True,
        help_text="Create the cluster from this backup, in any region. The size must have at least as many cells, "
        "and the same number of partitions in each. For a backup of one cell, the size may have more partitions.",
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
    is_protected = serializers.BooleanField(required=False, help_text="Protect it against deletion. Default: false.")
    sleeps_when_unused = serializers.BooleanField(required=False, help_text=f"{_SLEEPS} Default: false.")
    sleeps_with_webhooks = serializers.BooleanField(required=False, help_text=f"{_WITH_WEBHOOKS} Default: false.")
    alerts_creator = serializers.BooleanField(
        required=False, help_text="Mail its alerts to you. That needs a member's session. Default: false."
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

    name = NameField(
        required=False, allow_blank=False, help_text="What your team calls the cluster. Its id and address stay."
    )
    stage = _Stage(
        max_length=_MAX_TEXT,
        required=False,
        help_text="What the cluster is for. A change to `dev` needs `clusters:delete`.",
    )
    tags = _tags_field("Replaces all tags.")
    max_disk_gib = _max_disk_field()
    max_size = _max_size_field()
    recovers_automatically = serializers.BooleanField(
        required=False, help_text="Whether it is recovered unasked if its region is lost. That needs `archive_days`."
    )
    is_protected = serializers.BooleanField(required=False, help_text="Turning it off needs `clusters:delete`.")
    sleeps_when_unused = serializers.BooleanField(required=False, help_text=_SLEEPS)
    sleeps_with_webhooks = serializers.BooleanField(required=False, help_text=_WITH_WEBHOOKS)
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

    plan_type = serializers.CharField(
        source="size", max_length=_MAX_TEXT, help_text="The `slug` of the new size, from the catalogue's `plan_types`."
    )


class DiskExpansion(StrictSerializer):
    """The new disk of each node."""

    disk_gib = serializers.IntegerField(
        min_value=1,
        max_value=MAX_DISK_GIB,
        help_text="Each node’s whole disk afterwards, in GiB. A disk never shrinks.",
    )


class Upgrade(StrictSerializer):
    """The release to upgrade to. It must be one of the cluster's `upgrades`."""

    release = serializers.CharField(max_length=_MAX_TEXT, help_text="One of the cluster's `upgrades`.")
    without_backup = serializers.BooleanField(
        required=False, default=False, help_text="If true, skip the backup before the upgrade."
    )


class Downgrade(StrictSerializer):
    """The release to downgrade to. It must be one of the cluster's `downgrades`."""

    release = serializers.CharField(max_length=_MAX_TEXT, help_text="One of the cluster's `downgrades`.")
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

    backup = serializers.UUIDField(
        source="backup_id", help_text="The id of the completed backup whose data the cluster gets."
    )


class TimeRestore(StrictSerializer):
    """The point in time to restore."""

    as_of = InstantField("The time whose data the cluster gets.")


def make_scopes_field(help_text: str) -> Any:
    """Return a field for the scopes of a cluster's credential."""
    meanings = " ".join(f"`{name}`: {scope.label}." for name, scope in KNOWN_SCOPES.items())
    kind = documented(
        serializers.ListField, type="array", minItems=1, items={"type": "string", "enum": sorted(KNOWN_SCOPES)}
    )
    return kind(
        child=serializers.CharField(max_length=40),
        max_length=40,
        allow_empty=False,
        required=False,
        help_text=f"From engine 1.7.0 on. {help_text} The first six are a worker's. {meanings}",
    )


class ClusterCredentialChange(CredentialChangeBody):
    """Changes to a cluster's credential. Omitted fields are unchanged. A null `expires_at` means no expiry."""

    scopes = make_scopes_field("Taking a scope away revokes the credential's tokens.")


class CredentialCreation(StrictSerializer):
    """A credential for one cluster."""

    name = NameField(allow_blank=False, help_text="Who uses the credential, for people.")
    scopes = make_scopes_field(
        "By default all that you may grant. If that is everything, the response has an empty list."
    )
    has_secret = serializers.BooleanField(default=True, help_text="False for one that will only have trust rules.")
    expires_at = ExpiryField()
