"""REST views for clusters. Each parses the request, calls a service or selector, and serializes the result."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any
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
    etag_of,
    operation_url,
)
from provisioning.api.queries import ClusterQuery, DeletionQuery, DryRunQuery, OperationQuery
from provisioning.domain import envfile
from provisioning.domain.spec import ClusterRequest
from provisioning.errors import NoEndpointYet
from provisioning.selectors.costs import size_offers
from provisioning.services import access
from tenants.api.base import page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import NameQuery
from tenants.api.serializers import CredentialShape, EmptyBody, NewSecretShape
from tenants.api.strict import KEEP_POLLING, accepts
from tenants.roles import Permission
from tenants.services import NewSecret

_OPERATION_PAGE = page_serializer("Operation", schemas.OperationSchema)

# Fields omitted from a replayed response.
_SECRET_FIELDS = ("client_secret", "env_files", *(f"env.{name}" for name in envfile.SECRET_VARIABLES))

# Browsers and proxies must not cache a response that contains a secret.
_NO_STORE = {"Cache-Control": "no-store"}


class CatalogueView(ActorView):
    """The catalogue."""

    @extend_schema(
        operation_id="get_catalogue",
        summary="List the options for a new cluster",
        responses=schemas.CatalogueSchema,
    )
    def get(self, request: Request) -> Response:
        """Return the available regions, sizes (`plan_types`), channels with their releases, and stages."""
        # It shows what the plan still allows. A credential needs no scope for it.
        if self.actor.sees_only_tasks:
            self.actor.require(Permission.CLUSTERS_READ)
        options = selectors.catalogue(self.actor.organization)
        offers = size_offers(self.actor, [*options.sizes, *options.unsupported_sizes])
        return Response(schemas.CatalogueSchema.build(schemas.PricedCatalogue(options, offers)))


class ClustersView(WriteView):
    """The organization's clusters."""

    @extend_schema(
        operation_id="list_clusters",
        summary="List clusters",
        responses=page_serializer("Cluster", schemas.ClusterSchema),
    )
    @accepts(ClusterQuery)
    def get(self, request: Request) -> Response:
        """Return the organization's clusters, newest first."""
        return page_response(selectors.clusters_of(self.actor, self.page), schemas.ClusterSchema.build)

    @extend_schema(
        operation_id="create_cluster",
        summary="Create a cluster",
        request=schemas.ClusterCreation,
        responses={
            202: OpenApiResponse(schemas.CreatedClusterSchema, "Accepted. `Location` is the operation's URL."),
            200: PREVIEW,
        },
    )
    @accepts(DryRunQuery)
    @idempotent()
    def post(self, request: Request) -> Response:
        """Accept the request and return immediately. Poll the operation for progress."""
        body = read_body(schemas.ClusterCreation, request)
        source_id, as_of, archive_days = (body.pop(name, None) for name in ("from_cluster", "as_of", "archive_days"))
        body["tags"] = tuple(body.get("tags", {}).items())
        cluster_request = ClusterRequest(**{**body, "labels": tuple(body["labels"])})
        service: Callable[..., Any] = services.create_cluster
        if source_id is not None:
            service = partial(services.create_cluster_as_of, source_id=source_id, as_of=as_of)
        create = partial(service, actor=self.actor, request=cluster_request, archive_days=archive_days)
        if self.is_dry_run:
            return Response(schemas.PreviewSchema.build(services.preview(create)))
        operation = create()
        detail = selectors.cluster(self.actor, operation.cluster_id)
        payload = {
            "cluster": schemas.ClusterSchema.build(detail),
            "operation": schemas.OperationSchema.build(selectors.operation(self.actor, operation.pk)),
        }
        headers = {"Location": operation_url(operation.pk), "ETag": etag_of(detail.row.spec_generation)}
        return Response(payload, status.HTTP_202_ACCEPTED, headers=headers)


class ClusterView(WriteView):
    """One cluster."""

    @extend_schema(operation_id="get_cluster", summary="Read a cluster", responses=schemas.ClusterSchema)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the cluster, with an ETag to use in `If-Match`."""
        detail = selectors.cluster(self.actor, cluster_id)
        return Response(schemas.ClusterSchema.build(detail), headers={"ETag": etag_of(detail.row.spec_generation)})

    @extend_schema(
        operation_id="update_cluster",
        summary="Change a cluster",
        request=schemas.ClusterChange,
        responses=ACCEPTED,
    )
    @accepts(DryRunQuery, IF_MATCH)
    @idempotent()
    def patch(self, request: Request, cluster_id: UUID) -> Response:
        """Change the cluster's name, stage, tags, deletion protection, schedules or days of point-in-time recovery."""
        fields = read_body(schemas.ClusterChange, request)
        return self.submit_cluster_change(cluster_id, services.update_cluster, **fields)

    @extend_schema(
        operation_id="delete_cluster",
        summary="Delete a cluster",
        request=None,
        responses=ACCEPTED,
    )
    @accepts(DeletionQuery, IF_MATCH)
    @idempotent()
    def delete(self, request: Request, cluster_id: UUID) -> Response:
        """Stop the engine now, and delete its data when the undo window closes. Backups are kept until deleted."""
        return self.submit_cluster_change(cluster_id, services.request_deletion, purge=self.query["purge"])


@describe_action("suspend_cluster", "Suspend a cluster", "Stop the engine and keep its data.")
class SuspendView(ClusterActionView):
    """Suspends a cluster."""

    service = staticmethod(services.suspend_cluster)


@describe_action("resume_cluster", "Resume a suspended cluster", "Start the engine with its existing data.")
class ResumeView(ClusterActionView):
    """Resumes a cluster."""

    service = staticmethod(services.resume_cluster)


@describe_action("restore_cluster", "Undo a deletion", "Only possible while the undo window is open.")
class RestoreView(ClusterActionView):
    """Undoes a cluster's deletion."""

    service = staticmethod(services.undo_deletion)


@describe_action(
    "revoke_access",
    "Revoke all tokens issued so far",
    "Only an engine before 1.9.0 restarts. "
    "Clients regain access when they request a new token. All sender keys are revoked too. "
    "From engine release 1.8.0 on, so are all links to documents.",
)
class RevokeAccessView(ClusterActionView):
    """Revokes all of a cluster's tokens."""

    service = staticmethod(services.revoke_access)


@describe_action(
    "resize_cluster",
    "Resize a cluster",
    "The new size may have more partitions, and may turn a single node into a replicated cluster. Both need the engine "
    "1.7.0 or later. From 1.8.0 on, the new size may also have more cells of the same shape. "
    "A resize cannot remove partitions or cells, or change the replication factor of a replicated cluster.",
    schemas.Resize,
)
class ResizeView(ClusterActionView):
    """Resizes a cluster."""

    service = staticmethod(services.resize_cluster)
    body = schemas.Resize


@describe_action(
    "expand_disk",
    "Expand a cluster's disks",
    "The nodes keep serving. The space is billed once it has arrived, and a disk never shrinks. Needs the engine 1.9.0 "
    "or later.",
    schemas.DiskExpansion,
)
class ExpandDiskView(ClusterActionView):
    """Expands a cluster's disks."""

    service = staticmethod(services.expand_disk)
    body = schemas.DiskExpansion


@describe_action(
    "upgrade_cluster",
    "Upgrade a cluster to a later release",
    "A backup is taken first, unless `without_backup` is true. The cluster rolls back automatically if the engine is "
    "not healthy on the new release in time. After that, only a downgrade can undo it; see the preview's `reversible`.",
    schemas.Upgrade,
)
class UpgradeView(ClusterActionView):
    """Upgrades a cluster."""

    service = staticmethod(services.upgrade_cluster)
    body = schemas.Upgrade


@describe_action(
    "downgrade_cluster",
    "Downgrade a cluster to an earlier release",
    "The cluster keeps all its data. A backup is taken first, unless `without_backup` is true. The cluster rolls back "
    "automatically if the engine is not healthy on the earlier release in time.",
    schemas.Downgrade,
)
class DowngradeView(ClusterActionView):
    """Downgrades a cluster."""

    service = staticmethod(services.downgrade_cluster)
    body = schemas.Downgrade


class ClusterOperationsView(ActorView):
    """One cluster's operations."""

    @extend_schema(
        operation_id="list_cluster_operations",
        summary="List a cluster's operations",
        responses=_OPERATION_PAGE,
    )
    @accepts(OperationQuery)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the cluster's operations, newest first."""
        selectors.cluster(self.actor, cluster_id)
        return page_response(selectors.operations_of(self.actor, self.page, cluster_id), schemas.OperationSchema.build)


class OperationsView(ActorView):
    """The organization's operations."""

    @extend_schema(operation_id="list_operations", summary="List operations", responses=_OPERATION_PAGE)
    @accepts(OperationQuery)
    def get(self, request: Request) -> Response:
        """Return the organization's operations, newest first."""
        return page_response(selectors.operations_of(self.actor, self.page), schemas.OperationSchema.build)


class OperationView(ActorView):
    """One operation."""

    @extend_schema(operation_id="get_operation", summary="Read an operation", responses=schemas.OperationSchema)
    def get(self, request: Request, operation_id: UUID) -> Response:
        """Return the operation with its verdict, its steps, and what each step is waiting for."""
        detail = selectors.operation(self.actor, operation_id)
        return Response(schemas.OperationSchema.build(detail), headers=None if detail.is_settled else KEEP_POLLING)


class RetryView(WriteView):
    """Retries an operation."""

    @extend_schema(
        operation_id="retry_operation",
        summary="Retry a failed operation",
        request=None,
        responses={202: OPERATION},
    )
    @idempotent()
    def post(self, request: Request, operation_id: UUID) -> Response:
        """Run the same operation again."""
        read_body(EmptyBody, request)
        return self.accepted_response(services.retry_operation(actor=self.actor, operation_id=operation_id).pk)


class CancelView(WriteView):
    """Cancels an operation."""

    @extend_schema(
        operation_id="cancel_operation",
        summary="Cancel an operation",
        request=None,
        responses=ACCEPTED,
    )
    @accepts(DryRunQuery)
    @idempotent()
    def post(self, request: Request, operation_id: UUID) -> Response:
        """Cancel the operation, and return the operation that undoes it."""
        read_body(EmptyBody, request)
        return self.submit(services.cancel_operation, operation_id=operation_id)


class ForceView(WriteView):
    """Forces a deletion."""

    @extend_schema(
        operation_id="force_operation",
        summary="Force a stuck deletion",
        request=None,
        responses={202: OPERATION},
    )
    @idempotent()
    def post(self, request: Request, operation_id: UUID) -> Response:
        """Mark the cluster as deleted without the region's confirmation. Only allowed when `can_force` is true.

        Any remaining resources are recorded, and removed as soon as the region allows.
        """
        read_body(EmptyBody, request)
        return self.accepted_response(services.force_operation(actor=self.actor, operation_id=operation_id).pk)


class CredentialsView(ActorView):
    """One cluster's credentials."""

    @extend_schema(
        operation_id="list_cluster_credentials",
        summary="List a cluster's credentials",
        responses=page_serializer("ClusterCredential", CredentialShape),
    )
    @accepts(NameQuery)
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the cluster's credentials, newest first."""
        return page_response(
            access.credentials_of(self.actor, cluster_id, self.page), CredentialShape().to_representation
        )

    @extend_schema(
        operation_id="create_cluster_credential",
        summary="Create a credential for a cluster",
        request=schemas.CredentialCreation,
        responses={201: schemas.NewClusterCredentialSchema},
    )
    @idempotent(secret_fields=_SECRET_FIELDS)
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Create a credential. Its secret appears only in this response."""
        fields = read_body(schemas.CredentialCreation, request)
        new = access.create_credential(actor=self.actor, cluster_id=cluster_id, **fields)
        body = self._read_credential(cluster_id, new.credential.pk) | {
            "client_secret": new.secret or None,
            "secret_prefix": new.prefix,
            **_environment(self, cluster_id, new),
        }
        return Response(body, status.HTTP_201_CREATED, headers=_NO_STORE)

    def _read_credential(self, cluster_id: UUID, credential_id: UUID) -> dict[str, Any]:
        return _serialize_credential(access.credential_of(self.actor, cluster_id, credential_id))


class CredentialView(ActorView):
    """One credential of a cluster."""

    @extend_schema(
        operation_id="get_cluster_credential", summary="Read a cluster's credential", responses=CredentialShape
    )
    def get(self, request: Request, cluster_id: UUID, credential_id: UUID) -> Response:
        """Return the credential without its secret."""
        return Response(CredentialShape(access.credential_of(self.actor, cluster_id, credential_id)).data)

    @extend_schema(
        operation_id="update_cluster_credential",
        summary="Change a cluster's credential",
        request=schemas.ClusterCredentialChange,
        responses=CredentialShape,
    )
    @idempotent()
    def patch(self, request: Request, cluster_id: UUID, credential_id: UUID) -> Response:
        """Rename, disable or enable the credential, or set its scopes or expiry."""
        fields = read_body(schemas.ClusterCredentialChange, request)
        access.update_credential(actor=self.actor, cluster_id=cluster_id, credential_id=credential_id, **fields)
        return Response(CredentialShape(access.credential_of(self.actor, cluster_id, credential_id)).data)

    @extend_schema(
        operation_id="revoke_cluster_credential",
        summary="Revoke a cluster's credential",
        request=None,
        responses={204: None},
    )
    @idempotent()
    def delete(self, request: Request, cluster_id: UUID, credential_id: UUID) -> Response:
        """Stop issuing tokens for the credential. Engines from 1.7.0 on refuse its tokens within a minute."""
        access.revoke_credential(actor=self.actor, cluster_id=cluster_id, credential_id=credential_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


class SecretsView(ActorView):
    """A credential's secrets."""

    @extend_schema(
        operation_id="add_cluster_credential_secret",
        summary="Add a second secret to a cluster's credential",
        request=None,
        responses={201: schemas.NewClusterSecretSchema},
    )
    @idempotent(secret_fields=_SECRET_FIELDS)
    def post(self, request: Request, cluster_id: UUID, credential_id: UUID) -> Response:
        """Add a secret. Both secrets work until one of them is revoked."""
        read_body(EmptyBody, request)
        new = access.add_secret(actor=self.actor, cluster_id=cluster_id, credential_id=credential_id)
        body = dict(NewSecretShape(new).data) | _environment(self, cluster_id, new)
        return Response(body, status.HTTP_201_CREATED, headers=_NO_STORE)


class SecretView(ActorView):
    """One secret."""

    @extend_schema(
        operation_id="revoke_cluster_credential_secret",
        summary="Revoke a secret of a cluster's credential",
        request=None,
        responses={204: None},
    )
    @idempotent()
    def delete(self, request: Request, cluster_id: UUID, credential_id: UUID, secret_id: UUID) -> Response:
        """Stop issuing tokens for the secret. Engines from 1.7.0 on refuse its tokens within a minute."""
        access.revoke_secret(actor=self.actor, cluster_id=cluster_id, credential_id=credential_id, secret_id=secret_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


def _serialize_credential(row: Any) -> dict[str, Any]:
    return dict(CredentialShape(row).data)


def _environment(view: ActorView, cluster_id: UUID, new: NewSecret) -> dict[str, Any]:
    try:
        connection = access.connection(
            view.actor, cluster_id, client_id=new.credential.client_id, client_secret=new.secret
        )
    except NoEndpointYet:
        return {"env": None, "env_files": None}
    return {
        "env": envfile.variables(connection, connection.local_paths),
        "env_files": {name: file_format.render(connection) for name, file_format in envfile.FORMATS.items()},
    }
