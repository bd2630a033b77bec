"""Query parameters of the routes for clusters, operations and backups."""

from __future__ import annotations

from rest_framework import serializers

from provisioning.envfile import FORMATS
from provisioning.spec import Lifecycle
from provisioning.states import BackupReason, BackupState, OperationKind, OperationState, Phase, Stage
from tenants.api.queries import Choice, Flag, NameQuery, PageQuery, Query


class DryRunQuery(Query):
    """A change that can be previewed."""

    dry_run = Flag("true: say what would happen, and do nothing.")


class DeletionQuery(DryRunQuery):
    """A cluster's deletion."""

    purge = Flag("true: skip the undo window and remove its backups, too; nothing can be restored.")


class ClusterQuery(NameQuery):
    """The list of clusters."""

    stage = Choice(Stage)
    lifecycle = Choice(Lifecycle)
    phase = Choice(Phase)
    region = serializers.CharField(required=False)
    plan_type = serializers.CharField(required=False)
    release = serializers.CharField(required=False)


class OperationQuery(PageQuery):
    """A list of operations."""

    kind = Choice(OperationKind)
    state = Choice(OperationState)


class BackupQuery(PageQuery):
    """A list of backups."""

    reason = Choice(BackupReason)
    state = Choice([state for state in BackupState if state is not BackupState.REMOVED])


class EnvFileQuery(Query):
    """A cluster's env file."""

    credential = serializers.UUIDField(
        required=False,
        help_text="Whose client id to put in.",
        error_messages={"invalid": "Give the `id` of one of this cluster's credentials, not its client id."},
    )
    format = Choice(list(FORMATS), default="dotenv")
