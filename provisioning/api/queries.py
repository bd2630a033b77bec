"""Query parameters of the routes for clusters, operations and backups."""

from __future__ import annotations

from rest_framework import serializers

from provisioning.envfile import FORMATS
from provisioning.spec import Lifecycle
from provisioning.states import BackupReason, BackupState, OperationKind, OperationState, Phase, Stage
from tenants.api.queries import Choice, Flag, NameQuery, PageQuery, Query


class DryRunQuery(Query):
    """Parameters of a change that can be previewed."""

    dry_run = Flag("If true, return a preview and change nothing.")


class DeletionQuery(DryRunQuery):
    """Parameters for deleting a cluster."""

    purge = Flag("If true, skip the undo window and also delete the cluster's backups. This cannot be undone.")


class ClusterQuery(NameQuery):
    """Filters for listing clusters."""

    stage = Choice(Stage)
    lifecycle = Choice(Lifecycle)
    phase = Choice(Phase)
    region = serializers.CharField(required=False)
    plan_type = serializers.CharField(required=False)
    release = serializers.CharField(required=False)


class OperationQuery(PageQuery):
    """Filters for listing operations."""

    kind = Choice(OperationKind)
    state = Choice(OperationState)


class BackupQuery(PageQuery):
    """Filters for listing backups."""

    reason = Choice(BackupReason)
    state = Choice([state for state in BackupState if state is not BackupState.REMOVED])


class EnvFileQuery(Query):
    """Parameters for downloading a cluster's env file."""

    credential = serializers.UUIDField(
        required=False,
        help_text="The credential whose client id goes in the file.",
        error_messages={"invalid": "Give the `id` of one of this cluster's credentials, not its client id."},
    )
    format = Choice(list(FORMATS), default="dotenv")
