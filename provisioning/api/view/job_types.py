"""The job types to which a credential is limited. They are workflow state, so their path is below `view/`."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django.http import HttpResponse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from flowplane_shared.job_types import LIMITED_SCOPE, MAX_JOB_TYPE_LENGTH, MAX_JOB_TYPES
from provisioning import selectors
from provisioning.api.schemas.requests import make_scopes_field
from provisioning.api.view.proxy import LiveView
from provisioning.workflows.job_types import read_job_types, set_job_types
from tenants import selectors as tenancy_read
from tenants.api.base import StrictSerializer, read_body


class CredentialJobTypesInput(StrictSerializer):
    """All job types of a credential."""

    job_types = serializers.ListField(
        child=serializers.CharField(max_length=MAX_JOB_TYPE_LENGTH, trim_whitespace=False),
        min_length=1,
        max_length=MAX_JOB_TYPES,
        help_text="Exactly as the models write them. They replace the earlier list.",
    )
    scopes = make_scopes_field(f"By default the credential's own, with `{LIMITED_SCOPE}` in the place of `jobs:work`.")


class CredentialJobTypes(serializers.Serializer[Any]):
    """The job types whose jobs a credential gets."""

    is_limited = serializers.BooleanField(help_text="If false, the credential's scopes alone say what it may do.")
    job_types = serializers.ListField(
        child=serializers.CharField(),
        help_text="A limited credential without any, as after a restore, gets no job until you set them again.",
    )


class CredentialJobTypesView(LiveView):
    """The job types of one credential."""

    @extend_schema(
        operation_id="get_credential_job_types",
        summary="Read the job types to which a credential is limited",
        description="Needs `credentials:read` and `workflows:read`.",
        responses=CredentialJobTypes,
        tags=["view"],
    )
    def get(self, request: Request, cluster_id: UUID, credential_id: UUID) -> Response:
        """Ask the cluster, if the credential is limited."""
        cluster = selectors.cluster(self.actor, cluster_id)
        credential = tenancy_read.credential(self.actor, credential_id, cluster.row.audience_id)
        job_types = read_job_types(self.actor, cluster, credential)
        return Response({"is_limited": job_types is not None, "job_types": job_types or []})

    @extend_schema(
        operation_id="set_credential_job_types",
        summary="Limit a credential to job types",
        description="Needs `credentials:read` and `credentials:write`, and the engine 1.10.0. The list applies at once "
        "to the tokens and job streams that exist. To lift the limit, give the credential the scope `jobs:work` again.",
        request=CredentialJobTypesInput,
        responses=CredentialJobTypes,
        tags=["view"],
    )
    def put(self, request: Request, cluster_id: UUID, credential_id: UUID) -> HttpResponse:
        """Store the list in the cluster, and limit the credential."""
        return self.run_change(partial(self._store, cluster_id, credential_id))

    vars(put).update(calls_run_change=True)

    def _store(self, cluster_id: UUID, credential_id: UUID) -> Response:
        cluster = selectors.cluster(self.actor, cluster_id)
        fields = read_body(CredentialJobTypesInput, self.request)
        return Response({"is_limited": True, "job_types": set_job_types(self.actor, cluster, credential_id, **fields)})
