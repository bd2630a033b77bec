"""REST views to take, list, restore, test and delete backups."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import OpenApiResponse, extend_schema
from rest_framework import status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors, services
from provisioning.api import schemas
from provisioning.api.base import (
    ACCEPTED,
    IF_MATCH,
    OPERATION,
    PREVIEW,
    ActorView,
    ClusterActionView,
    WriteView,
    describe_action,
)
from provisioning.api.queries import BackupQuery, DryRunQuery
from provisioning.domain.enums import BackupState
from tenants.api.base import page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.serializers import EmptyBody
from tenants.api.strict import KEEP_POLLING, accepts

_BACKUP_PAGE = page_serializer("Backup", schemas.BackupSchema)


class ClusterBackupsView(WriteView):
    """One cluster's backups."""

    @extend_schema(operation_id="list_cluster_backups", summary="List a cluster's backups", responses=_BACKUP_PAGE)
    @accepts(BackupQuery)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the cluster's backups, newest first."""
        selectors.cluster(self.actor, cluster_id)
        return page_response(selectors.backups_of(self.actor, self.page, cluster_id), schemas.BackupSchema.build)

    @extend_schema(
        operation_id="back_up_cluster",
        summary="Take a backup now",
        request=None,
        responses=ACCEPTED,
    )
    @accepts(DryRunQuery, IF_MATCH)
    @idempotent()
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Take a backup while the engine keeps serving. The operation succeeds when the backup is complete."""
        read_body(EmptyBody, request)
        return self.submit_cluster_change(cluster_id, services.back_up_cluster)


@describe_action(
    "restore_backup",
    "Restore a backup to a cluster",
    "Replace the cluster's data with a backup. The current data is kept until the engine is healthy on the backup's "
    "data, and the cluster rolls back if it is not healthy in time. After a successful restore, everything since the "
    "backup is lost, unless the cluster's log archive has it.",
    schemas.BackupRestore,
)
class RestoreBackupView(ClusterActionView):
    """Restores a backup to an existing cluster."""

    service = staticmethod(services.restore_backup)
    body = schemas.BackupRestore


class BackupsView(ActorView):
    """The organization's backups."""

    @extend_schema(operation_id="list_backups", summary="List all backups", responses=_BACKUP_PAGE)
    @accepts(BackupQuery)
    def get(self, request: Request) -> Response:
        """Return the organization's backups, newest first, including those of deleted clusters."""
        return page_response(selectors.backups_of(self.actor, self.page), schemas.BackupSchema.build)


class BackupView(WriteView):
    """One backup."""

    @extend_schema(operation_id="get_backup", summary="Read a backup", responses=schemas.BackupSchema)
    def get(self, request: Request, backup_id: UUID) -> Response:
        """Return the backup's metadata. Its data stays in the backup store and never passes through this API."""
        body = schemas.BackupSchema.build(selectors.backup(self.actor, backup_id))
        return Response(body, headers=KEEP_POLLING if body["state"] == BackupState.REMOVING else None)

    @extend_schema(
        operation_id="delete_backup",
        summary="Delete a backup",
        request=None,
        responses={
            202: OpenApiResponse(schemas.BackupSchema, "Accepted. Poll `Location` until the backup is `removed`."),
            200: PREVIEW,
        },
    )
    @accepts(DryRunQuery)
    @idempotent()
    def delete(self, request: Request, backup_id: UUID) -> Response:
        """Delete the backup permanently. Fails while a cluster is being restored from it."""
        if self.is_dry_run:
            preview = services.preview_backup_deletion(actor=self.actor, backup_id=backup_id)
            return Response(schemas.PreviewSchema.build(preview))
        services.delete_backup(actor=self.actor, backup_id=backup_id)
        return Response(self.get(request, backup_id).data, status.HTTP_202_ACCEPTED, headers={"Location": request.path})


class DrillView(WriteView):
    """Starts a restore test of a backup."""

    @extend_schema(
        operation_id="drill_backup",
        summary="Run a restore test",
        request=None,
        responses={202: OPERATION, 200: PREVIEW},
    )
    @accepts(DryRunQuery)
    @idempotent()
    def post(self, request: Request, backup_id: UUID) -> Response:
        """Create a temporary copy from the backup, measure its recovery time, and delete it.

        The returned operation belongs to the copy. The copy does not count toward the plan's limit, and clients cannot
        access it.
        """
        read_body(EmptyBody, request)
        return self.submit(services.drill_backup, backup_id=backup_id)
