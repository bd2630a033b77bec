"""Export and close the current organization, or one's own account."""

from __future__ import annotations

from django.http import HttpResponse
from django.urls import URLPattern, path
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.documents.download import ZIP, zip_response
from common.errors import NotFound
from provisioning.api.base import ActorView
from provisioning.api.queries import DryRunQuery
from provisioning.api.schemas.closures import ClosureBody, ClosurePreviewSchema, ClosureSchema
from provisioning.services.closing import requests
from tenants.api.base import read_body
from tenants.api.idempotency import idempotent
from tenants.api.strict import AnyMediaType, accepts
from tenants.services.closures import find_closure


def routes(prefix: str, kind: requests.SubjectKind) -> list[URLPattern]:
    """Return the routes for an organization or for an account."""

    class ExportView(ActorView):
        content_negotiation_class = AnyMediaType

        @extend_schema(
            operation_id=f"export_{kind}",
            description=f"Download the {kind}'s data without secrets, as a ZIP file of JSON Lines.",
            responses={(200, ZIP): OpenApiTypes.BINARY},
        )
        def get(self, request: Request) -> HttpResponse:
            return zip_response(kind, requests.export(actor=self.actor, kind=kind))

    class ClosureView(ActorView):
        @extend_schema(
            operation_id=f"get_{kind}_closure", description=f"Get the {kind}'s closure.", responses=ClosureSchema
        )
        def get(self, request: Request) -> Response:
            if (closure := find_closure(requests.get_subject(self.actor, kind))) is None:
                raise NotFound(f"This {kind} is not being closed.")
            return Response(ClosureSchema.build(closure))

        @extend_schema(
            operation_id=f"close_{kind}",
            description=f"Close the {kind} after an undo window.",
            request=ClosureBody,
            responses={200: ClosurePreviewSchema, 201: ClosureSchema},
        )
        @accepts(DryRunQuery)
        @idempotent(is_personal=kind == "account")
        def post(self, request: Request) -> Response:
            body = read_body(ClosureBody, request)
            notes = requests.close(actor=self.actor, kind=kind, is_dry_run=self.query["dry_run"], **body)
            if self.query["dry_run"]:
                return Response({"notes": notes})
            return Response(self.get(request).data, status.HTTP_201_CREATED, headers={"Location": request.path})

        @extend_schema(
            operation_id=f"undo_{kind}_closure", description=f"Undo the {kind}'s closure.", responses={204: None}
        )
        @idempotent(is_personal=kind == "account")
        def delete(self, request: Request) -> Response:
            requests.undo(actor=self.actor, kind=kind)
            return Response(status=status.HTTP_204_NO_CONTENT)

    return [path(f"{prefix}/export", ExportView.as_view()), path(f"{prefix}/closure", ClosureView.as_view())]
