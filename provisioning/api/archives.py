"""REST views to read a cluster's log archive, and to restore a point in time."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors, services
from provisioning.api import schemas
from provisioning.api.base import ActorView, ClusterActionView, describe_action
from provisioning.api.queries import ArchiveQuery
from tenants.api.strict import accepts


class ArchiveView(ActorView):
    """One cluster's log archive."""

    @extend_schema(
        operation_id="get_archive",
        summary="Read which times a cluster can be restored to",
        responses=schemas.ArchiveSchema,
    )
    @accepts(ArchiveQuery)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the range of restorable times, also for a deleted cluster. With `as_of`, add what was running then."""
        as_of = self.query.get("as_of")
        point = selectors.point_in_time(self.actor, cluster_id, as_of) if as_of else None
        body = schemas.ArchiveSchema.build(
            schemas.ArchiveDetail(selectors.restorable_range(self.actor, cluster_id), point)
        )
        return Response(body, headers={"Cache-Control": "no-store"})


@describe_action(
    "restore_to_time",
    "Restore a cluster to a point in time",
    "Replace the cluster's data with what it had at `as_of`. The time is kept as a backup with the reason "
    "`point_in_time`, and restored like any other: the operation's kind is `restore_backup`.",
    schemas.TimeRestore,
)
class RestoreToTimeView(ClusterActionView):
    """Restores a cluster to a point in time."""

    service = staticmethod(services.restore_to_time)
    body = schemas.TimeRestore
