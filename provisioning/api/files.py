"""The files that a client needs to connect: env files and certificates."""

from __future__ import annotations

from typing import ClassVar
from uuid import UUID

from django.http import HttpResponse
from django.utils.http import content_disposition_header
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema, extend_schema_view
from rest_framework.request import Request

from provisioning import trust
from provisioning.api.base import ActorView
from provisioning.api.queries import EnvFileQuery
from provisioning.domain import envfile
from provisioning.services import access
from tenants.api.strict import AnyMediaType, StrictView, accepts


class EnvironmentFileView(ActorView):
    """A cluster's env file."""

    content_negotiation_class = AnyMediaType

    @extend_schema(
        operation_id="get_env_file",
        summary="Download a client's settings",
        responses={(200, "text/plain"): OpenApiTypes.STR},
    )
    @accepts(EnvFileQuery)
    def get(self, request: Request, cluster_id: UUID) -> HttpResponse:
        """Return the env file with a placeholder for the secret. Its first lines explain how to use it."""
        credential_id = self.query.get("credential")
        client_id = access.credential_of(self.actor, cluster_id, credential_id).client_id if credential_id else ""
        file_format = envfile.FORMATS[self.query["format"]]
        text = file_format.render(access.connection(self.actor, cluster_id, client_id=client_id))
        return _download(text.encode(), file_format.file_name, "text/plain; charset=utf-8")


class TrustFileView(StrictView):
    """One trust file. Certificates are public, and a client needs them before it can get a token."""

    authentication_classes = ()
    permission_classes = ()
    content_negotiation_class = AnyMediaType
    file_name: ClassVar[str]

    def get(self, request: Request) -> HttpResponse:
        """Return the file. No token is required."""
        return _download(access.trust_file(self.file_name), self.file_name, trust.MEDIA_TYPES[self.file_name])


def _trust_view(file_name: str, operation_id: str, summary: str) -> type[TrustFileView]:
    responses = {(200, trust.MEDIA_TYPES[file_name]): OpenApiTypes.BINARY}
    describe = extend_schema_view(get=extend_schema(operation_id=operation_id, summary=summary, responses=responses))
    return describe(type(operation_id, (TrustFileView,), {"file_name": file_name}))


TRUST_VIEWS = (
    _trust_view(trust.AUTHORITY, "get_ca_certificate", "Download the installation's certificate authority"),
    _trust_view(trust.BUNDLE, "get_ca_bundle", "Download a bundle of the installation's and public authorities"),
    _trust_view(trust.TRUST_STORE, "get_trust_store", "Download the CA bundle as a Java trust store"),
)


def _download(content: bytes, file_name: str, media_type: str) -> HttpResponse:
    disposition = content_disposition_header(as_attachment=True, filename=file_name)
    return HttpResponse(content, content_type=media_type, headers={"Content-Disposition": disposition})
