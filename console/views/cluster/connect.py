"""The Connect page: from a new cluster to its first credential, a sample program and the first connection."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID, uuid4

from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError, NotFound, NotPermitted
from console import samples
from console.views.common import no_store, organization_page
from console.views.credentials import CredentialScope, client_files, load_scope, show_secret_once
from provisioning.domain.releases import Feature, supports
from provisioning.selectors import OperationDetail, operations_of
from provisioning.services import access
from tenants import selectors
from tenants.actor import Actor
from tenants.cluster_scopes import WORKER_SCOPES
from tenants.paging import Page
from tenants.roles import Permission
from tenants.services import NewSecret

FIRST_CREDENTIAL_NAME = "first steps"


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def connect(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Show the first steps. On POST, create the first credential and show them with its secret, once."""
    scope = load_scope(actor, cluster_id)
    if request.method == "GET":
        return _page(request, scope)
    try:
        return show_secret_once(request, scope, partial(_create, scope, cluster_id), partial(_page, request, scope))
    except NotFound, NotPermitted:
        raise
    except ControlPlaneError as error:
        messages.error(request, error.message)
        return redirect("console:cluster_connect", cluster_id)


@require_GET
@organization_page
def connect_live(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Render the polled fragment. A page that waits for the endpoint is reloaded when there is one."""
    context = _progress(load_scope(actor, cluster_id))
    if "starting" in request.GET and context["cluster"].row.endpoint_grpc:
        return HttpResponse(headers={"HX-Refresh": "true"})
    return render(request, "console/connect/progress.html", context)


def _create(scope: CredentialScope, cluster_id: UUID) -> NewSecret:
    # This raises without an endpoint, before a secret is spent on a page that has no env file for it.
    access.connection(scope.actor, cluster_id)
    scopes = () if scope.scopes_refusal else WORKER_SCOPES
    return access.create_credential(actor=scope.actor, cluster_id=cluster_id, name=FIRST_CREDENTIAL_NAME, scopes=scopes)


def _progress(scope: CredentialScope) -> dict[str, Any]:
    may_read = Permission.CREDENTIALS_READ in scope.actor.permissions
    credential = selectors.last_used_credential(scope.actor, scope.cluster_id) if may_read else None
    return {"cluster": scope.cluster, "may_read": may_read, "credential": credential, "operation": _creation(scope)}


def _creation(scope: CredentialScope) -> OperationDetail | None:
    """Return the latest operation of a cluster without an endpoint. It says what the page waits for."""
    if scope.cluster is None or scope.cluster.row.endpoint_grpc:
        return None
    return next(iter(operations_of(scope.actor, Page(limit=1), scope.cluster_id)), None)


def _page(request: HttpRequest, scope: CredentialScope, created: NewSecret | None = None) -> HttpResponse:
    context = _progress(scope) | client_files(scope, created)
    has_rest = bool(context["cluster"].row.endpoint_rest) and context["cluster"].is_managed
    offered = [*samples.SAMPLES]
    if supports(context["cluster"].situation.release, Feature.CAMUNDA7):
        offered += samples.CAMUNDA7_SAMPLES
    context |= {
        "scope": scope,
        "has_secret": created is not None,
        "submission": uuid4(),
        "process": samples.PROCESS,
        "camunda7_process": samples.CAMUNDA7_PROCESS,
        "samples": [sample for sample in offered if has_rest or not sample.needs_rest],
    }
    return render(request, "console/connect.html", context)
