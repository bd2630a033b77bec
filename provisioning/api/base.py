"""Base classes for this app's REST views: the actor, dry runs, preconditions and 202 responses."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any
from uuid import UUID

from django.urls import reverse
from drf_spectacular.utils import OpenApiParameter, OpenApiResponse, extend_schema, extend_schema_view
from rest_framework import status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.serializers import Serializer
from rest_framework.views import APIView

from common.errors import InvalidRequest
from provisioning import selectors, services
from provisioning.api import schemas
from provisioning.api.queries import DryRunQuery
from tenants.actor import Actor
from tenants.api.base import actor_in, read_body
from tenants.api.etags import read_revisions
from tenants.api.idempotency import idempotent
from tenants.api.serializers import EmptyBody
from tenants.api.strict import StrictView, accepts

IF_MATCH = OpenApiParameter(
    "If-Match",
    str,
    OpenApiParameter.HEADER,
    description="The cluster's ETag, or its spec_generation in quotes. Returns 412 if the cluster has changed since.",
)
PREVIEW = OpenApiResponse(schemas.PreviewSchema, "The result of a dry run.")
OPERATION = OpenApiResponse(schemas.OperationSchema, "Accepted. `Location` is the operation's URL.")
ACCEPTED = {
    202: OPERATION,
    200: PREVIEW,
}


class ActorView(StrictView):
    """A view that requires an authenticated actor."""

    @property
    def actor(self) -> Actor:
        """The actor making the request."""
        return actor_in(self.request)


class WriteView(ActorView):
    """A view that submits or previews a change."""

    @property
    def is_dry_run(self) -> bool:
        """Whether the request is a dry run. Only for handlers that accept a `DryRunQuery`."""
        return bool(self.query["dry_run"])

    @property
    def expected_generation(self) -> int | None:
        """The generation named by `If-Match`; None without the header, or for `*`."""
        if not (revisions := read_revisions(self.request.headers.get("If-Match"))):
            return None
        if len(revisions) > 1 or not re.fullmatch("[0-9]{1,9}", revisions[0]):
            raise InvalidRequest(
                'If-Match must be a single ETag: the cluster’s spec_generation in quotes, such as "3".',
                field="If-Match",
            )
        return int(revisions[0])

    def submit_cluster_change(self, cluster_id: UUID, service: Callable[..., Any], **arguments: Any) -> Response:
        """Submit or preview a change to a cluster, with the `If-Match` precondition."""
        response = self.submit(
            service, cluster_id=cluster_id, expected_generation=self.expected_generation, **arguments
        )
        if not self.is_dry_run:
            response["ETag"] = etag_of(response.data["spec_generation"])
        return response

    def submit(self, service: Callable[..., Any], **arguments: Any) -> Response:
        """Call a service that returns an operation, or preview the call in a dry run."""
        if self.is_dry_run:
            return Response(schemas.PreviewSchema.build(services.preview(service, actor=self.actor, **arguments)))
        return self.accepted_response(service(actor=self.actor, **arguments).pk)

    def accepted_response(self, operation_id: UUID) -> Response:
        """Return a 202 response with the operation and its URL."""
        detail = selectors.operation(self.actor, operation_id)
        return Response(
            schemas.OperationSchema.build(detail),
            status.HTTP_202_ACCEPTED,
            headers={"Location": operation_url(operation_id)},
        )


def describe_action(
    operation_id: str, summary: str, description: str, body: Any = None
) -> Callable[[type[APIView]], type[APIView]]:
    """Return a class decorator that describes an action's `post` in the OpenAPI document."""
    post = extend_schema(
        operation_id=operation_id,
        summary=summary,
        description=description,
        request=body,
        responses=ACCEPTED,
    )
    return extend_schema_view(post=post)


class ClusterActionView(WriteView):
    """An action on a cluster. Subclasses set the service, and the serializer for its additional arguments."""

    service: Callable[..., Any]
    body: type[Serializer[Any]] = EmptyBody

    @accepts(DryRunQuery, IF_MATCH)
    @idempotent()
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Submit the change and return without waiting for it."""
        return self.submit_cluster_change(cluster_id, self.service, **read_body(self.body, request))


def operation_url(operation_id: UUID) -> str:
    """Return an operation's URL path."""
    return reverse("operation", args=[operation_id])


def etag_of(spec_generation: int) -> str:
    """Return the ETag for a generation, as `If-Match` expects it."""
    return f'"{spec_generation}"'
