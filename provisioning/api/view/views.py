"""REST views that ask a cluster's view. They store nothing of a request or its response."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any
from urllib.parse import quote
from uuid import UUID

from django.db import transaction
from django.urls import reverse
from drf_spectacular.utils import OpenApiResponse, extend_schema
from rest_framework import status
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request
from rest_framework.response import Response

from common.errors import InvalidRequest
from provisioning import selectors, workflows
from provisioning.api.base import ActorView
from provisioning.api.view import answers
from provisioning.api.view.requests import KEY_PATTERN, ListQuery, NewRepair, RepairQuery
from provisioning.api.view.shapes import Shape
from provisioning.errors import OutcomeUnknown
from tenants.api.base import read_body
from tenants.api.idempotency import KEY_HEADER
from tenants.api.queries import Query
from tenants.api.serializers import EmptyBody
from tenants.api.strict import accepts
from tenants.roles import Permission

_TAGS = ["view"]


class LiveView(ActorView):
    """The base of the routes below a cluster's `view/`."""

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Also refuse an idempotency key. Ignoring it would make a client believe that a retry is safe."""
        super().initial(request, *args, **kwargs)
        if request.method not in SAFE_METHODS and KEY_HEADER in request.headers:
            raise InvalidRequest(
                f"This request does not support the header {KEY_HEADER}, because Flowplane stores nothing about "
                "workflows. Nothing was changed.",
                field=KEY_HEADER,
            )

    def handle_exception(self, exc: Exception) -> Response:
        """Keep the audit event of a change that may have happened."""
        response = super().handle_exception(exc)
        if isinstance(exc, OutcomeUnknown):
            transaction.set_rollback(False)
        return response


def question(
    path: str,
    operation_id: str,
    summary: str,
    answer: Shape,
    query: type[Query] = Query,
    *,
    needs: Permission = Permission.WORKFLOWS_READ,
) -> type[LiveView]:
    """Return the REST view of one question. `path` is the view's own, with `{name}` for each variable part."""

    class Question(LiveView):
        @extend_schema(
            operation_id=operation_id, summary=summary, description=f"Needs `{needs}`.", responses=answer, tags=_TAGS
        )
        @accepts(query)
        def get(self, request: Request, cluster_id: UUID, **parts: str) -> Response:
            cluster = selectors.cluster(self.actor, cluster_id)
            self.actor.require(needs)
            target = path.format_map({name: quote(part, safe="") for name, part in parts.items()})
            parameters = {name: _to_json(value) for name, value in self.query.items()}
            return Response(workflows.ask(self.actor, cluster, target, parameters))

    return Question


_RepairList: Any = question("repairs", "list_repairs", "List repairs, the newest first", answers.REPAIRS, ListQuery)


class RepairsView(_RepairList):  # type: ignore[misc]
    """A cluster's repairs."""

    @extend_schema(
        operation_id="start_repair",
        summary="Repair one or many instances",
        description="Needs `workflows:write`. Poll the repair at `Location` until its `state` is not `running`.",
        request=NewRepair,
        responses={202: answers.REPAIR, 200: OpenApiResponse(answers.DRY_RUN, "The result of a dry run.")},
        tags=_TAGS,
    )
    @accepts(RepairQuery)
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Start a repair and return without waiting for it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        body = read_body(NewRepair, request) | self.query
        # The dry run of an earlier engine gives null, and that engine would refuse the member.
        if body.get("preview_id") is None:
            body.pop("preview_id", None)
        if "filter" in body:
            body["filter"] = {name: _to_json(value) for name, value in body["filter"].items()}
        repair = workflows.start_repair(actor=self.actor, cluster=cluster, body=body)
        if body["dry_run"]:
            return Response(repair)
        location = reverse("view-repair", args=[cluster_id, repair["id"]])
        return Response(repair, status.HTTP_202_ACCEPTED, headers={"Location": location})


class StopRepairView(LiveView):
    """Stops a repair."""

    @extend_schema(
        operation_id="stop_repair",
        summary="Stop a repair",
        description="Needs `workflows:write`. The repair skips the instances that it has not begun with.",
        request=None,
        responses=answers.REPAIR,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID, repair_id: str) -> Response:
        """Stop the repair and return it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        if not re.fullmatch(KEY_PATTERN, repair_id):
            raise InvalidRequest("A repair’s id is a number.", field="repair_id")
        return Response(workflows.stop_repair(actor=self.actor, cluster=cluster, repair_id=int(repair_id)))


class RebuildView(LiveView):
    """Rebuilds a cluster's view."""

    @extend_schema(
        operation_id="rebuild_view",
        summary="Rebuild the view from the engine's log",
        description="Needs `workflows:write`. History from before the engine's older snapshot is lost.",
        request=None,
        responses=answers.REBUILD,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Begin the rebuild and return without waiting for it."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        return Response(workflows.rebuild_view(actor=self.actor, cluster=cluster))


def _to_json(value: Any) -> Any:
    return value.isoformat() if isinstance(value, datetime) else value
