"""Query parameters of the routes for clusters, operations and backups."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.domain.enums import BackupReason, BackupState, OperationKind, OperationState, Phase, Stage
from provisioning.domain.envfile import FORMATS
from provisioning.domain.spec import Lifecycle
from tenants.api.queries import ChoiceParameter, ChoicesParameter, Flag, NameQuery, Query, TimeRangeQuery
from tenants.api.times import InstantField
from tenants.tags import (
    build_tag_filters,
)


class DryRunQuery(Query):
    """Parameters of a change that can be previewed."""

    dry_run = Flag("If true, return a preview and change nothing.")


class DeletionQuery(DryRunQuery):
    """Parameters for deleting a cluster."""

    purge = Flag("If true, skip the undo window and also delete the backups and log archive. This cannot be undone.")


class ClusterQuery(NameQuery):
    """Filters for listing clusters."""

    stage = ChoiceParameter(Stage)
    lifecycle = ChoiceParameter(Lifecycle)
    phase = ChoiceParameter(Phase)
    region = serializers.CharField(required=False)
    plan_type = serializers.CharField(source="size", required=False)
    release = serializers.CharField(required=False)
    tag = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="`key=value`, or `key` for any value. All must match."
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Turn the tags into filters."""
        return build_tag_filters(attrs.pop("tag", [])) | attrs


class OperationQuery(TimeRangeQuery):
    """Filters for listing operations."""

    kind = ChoiceParameter(OperationKind)
    state = ChoicesParameter(OperationState, "state__in")


class BackupQuery(TimeRangeQuery):
    """Filters for listing backups."""

    reason = ChoiceParameter(BackupReason)
    state = ChoicesParameter([state for state in BackupState if state is not BackupState.REMOVED], "state__in")


class ArchiveQuery(Query):
    """Parameters for reading a cluster's log archive."""

    as_of = InstantField("A time to check, and to get the counts for.", required=False)


class EnvFileQuery(Query):
    """Parameters for downloading a cluster's env file."""

    credential = serializers.UUIDField(
        required=False,
        help_text="The credential whose client id goes in the file.",
        error_messages={"invalid": "Give the `id` of one of this cluster's credentials, not its client id."},
    )
    format = ChoiceParameter(list(FORMATS), default="dotenv")
