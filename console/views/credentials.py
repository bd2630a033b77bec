"""Credential pages for clusters and for the REST API.

The same views serve both. Under a cluster's URL they manage that cluster's credentials, otherwise the API's.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from typing import Any
from uuid import UUID, uuid4

from django.conf import settings
from django.contrib import messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_POST

from common.errors import ControlPlaneError, NotFound
from console.forms import ApiCredentialForm, CredentialForm, ExpiryForm
from console.forms.credentials import PRESETS, ClusterScopesForm, ScopedCredentialForm
from console.views.common import call_and_redirect, call_service, no_store, organization_page, status_of
from flowplane_shared.job_types import LIMITED_SCOPE
from provisioning import policy, trust
from provisioning import selectors as clusters
from provisioning.domain import envfile
from provisioning.errors import NoEndpointYet
from provisioning.services import access
from tenants import selectors
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.cluster_scopes import CLUSTER_SCOPES, KNOWN_SCOPES, find_narrowing, list_grantable
from tenants.repeats import respond_once
from tenants.roles import API_SCOPES, Permission
from tenants.services import NewSecret
from tenants.services.trust_rules import rules_of


@dataclass(frozen=True, slots=True)
class CredentialScope:
    """The cluster whose credentials a page manages. `cluster` is None for REST API credentials."""

    actor: Actor
    cluster_id: UUID | None
    cluster: clusters.ClusterDetail | None

    def bind(self, for_cluster: Callable[..., Any], for_api: Callable[..., Any], **arguments: Any) -> Callable[[], Any]:
        """Return the service for this scope with its arguments bound."""
        if self.cluster_id:
            return partial(for_cluster, actor=self.actor, cluster_id=self.cluster_id, **arguments)
        return partial(for_api, actor=self.actor, audience_id=None, **arguments)

    @property
    def may_write(self) -> bool:
        """Whether the actor may create and change credentials in this scope."""
        needed = Permission.CREDENTIALS_WRITE if self.cluster_id else Permission.API_CREDENTIALS_WRITE
        return needed in self.actor.permissions

    @property
    def may_revoke(self) -> bool:
        """Whether the actor may revoke credentials and secrets in this scope."""
        return replace(self, actor=self.actor.for_revoking()).may_write

    @property
    def refusal(self) -> str:
        """Why the cluster accepts no new credential or secret now; "" if it does."""
        refusal = (
            policy.change_refusal(policy.OtherChange.GRANT_ACCESS, self.cluster.situation) if self.cluster else None
        )
        return refusal.message if refusal else ""

    @property
    def scopes_refusal(self) -> str:
        """Why the cluster's engine enforces neither scopes nor revocations; "" if it does."""
        refusal = policy.scopes_refusal(self.cluster.situation) if self.cluster else None
        return refusal.message if refusal else ""

    @property
    def has_job_types(self) -> bool:
        """Whether the cluster's engine can limit a credential to job types."""
        return self.cluster is not None and policy.job_types_refusal(self.cluster.situation) is None

    @property
    def may_read_job_types(self) -> bool:
        """Whether the actor may see job types, which are workflow state."""
        return Permission.WORKFLOWS_READ in self.actor.permissions

    @property
    def offered_scopes(self) -> list[str]:
        """The scopes that the actor can give to a credential of this cluster."""
        return list_grantable(self.actor) + ([LIMITED_SCOPE] if self.has_job_types else [])

    @property
    def presets(self) -> dict[str, str]:
        """The labels of the presets that the actor can use here, by their names."""
        if self.cluster is None or self.scopes_refusal:
            return {}
        return {name: it.label for name, it in PRESETS.items() if set(it.scopes).issubset(self.offered_scopes)}

    @property
    def url(self) -> str:
        """The URL of the list, which is also the prefix of each credential's URLs."""
        if self.cluster_id:
            return reverse("console:credentials", args=[self.cluster_id])
        return reverse("console:api_credentials")


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def credential_list(request: HttpRequest, actor: Actor, cluster_id: UUID | None = None) -> HttpResponse:
    """List credentials. On POST, create one and show its secret once."""
    scope = load_scope(actor, cluster_id)
    form = _creation_form(request, scope)
    show = partial(_secret_page, request, scope, is_rotation=False)
    if form.is_valid():
        once = _create_once if form.cleaned_data["uses_trust_rule"] else partial(show_secret_once, show=show)
        if page := call_service(form, partial(once, request, scope, _bind_create(scope, form))):
            return page
    context = {
        "scope": scope,
        "cluster": scope.cluster,
        "form": form if scope.may_write else None,
        "submission": uuid4(),
        "credentials": selectors.credentials_of(actor, cluster_id).items,
    }
    return render(request, "console/credentials.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def credential(request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None) -> HttpResponse:
    """Show a credential and its secrets. On POST, change its expiry, or its scopes in a cluster."""
    scope = load_scope(actor, cluster_id)
    row = selectors.credential(actor, credential_id, cluster_id)
    # The form names the last valid day, and an expiry at midnight belongs to the day before.
    last_day = row.expires_at and row.expires_at - timedelta(microseconds=1)
    scopes_form, is_about_scopes = None, "saves_scopes" in request.POST
    if cluster_id and (is_about_scopes or (scope.may_write and not scope.scopes_refusal)):
        held = row.scopes or list(CLUSTER_SCOPES)
        data = request.POST if is_about_scopes else None
        scopes_form = ClusterScopesForm(data, offered={*held, *scope.offered_scopes}, initial={"scopes": held})
        save = partial(access.update_credential, actor=actor, cluster_id=cluster_id, credential_id=credential_id)
        if scopes_form.is_valid() and call_service(scopes_form, partial(save, **scopes_form.cleaned_data)) is not None:
            messages.success(
                request, "Scopes saved. They apply to new tokens. Removing a scope revokes the existing tokens."
            )
            return redirect(f"{scope.url}/{credential_id}")
    form = ExpiryForm(None if is_about_scopes else request.POST or None, initial={"expires_on": last_day})
    if form.is_valid():
        change = scope.bind(
            access.update_credential,
            tenancy.update_credential,
            credential_id=credential_id,
            expires_at=form.expires_at(),
        )
        if call_service(form, change):
            return redirect(f"{scope.url}/{credential_id}")
    kept = find_narrowing(actor) if scopes_form and not row.scopes else []
    context = {
        "scope": scope,
        "cluster": scope.cluster,
        "credential": row,
        "lost_scopes": sorted(CLUSTER_SCOPES.keys() - kept) if kept else [],
        "rules": list(rules_of(row).order_by("created_at")),
        "submission": uuid4(),
        "form": form if scope.may_write else None,
        "scopes_form": scopes_form,
        "cluster_scopes": {name: it.label for name, it in KNOWN_SCOPES.items() if name in row.scopes},
    }
    submitted = scopes_form if scopes_form and is_about_scopes else form
    return render(request, "console/credential.html", context, status=status_of(submitted))


@require_POST
@no_store
@organization_page
def secret_add(request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None) -> HttpResponse:
    """Create a second secret for rotation and show it once."""
    scope = load_scope(actor, cluster_id)
    add = scope.bind(access.add_secret, tenancy.add_secret, credential_id=credential_id)
    try:
        return show_secret_once(request, scope, add, partial(_secret_page, request, scope, is_rotation=True))
    except NotFound:
        raise
    except ControlPlaneError as error:
        messages.error(request, error.message)
        return redirect(f"{scope.url}/{credential_id}")


@require_http_methods(["GET", "POST"])
@organization_page
def secret_revoke(
    request: HttpRequest, actor: Actor, credential_id: UUID, secret_id: UUID, cluster_id: UUID | None = None
) -> HttpResponse:
    """Ask for confirmation, then revoke one secret."""
    scope = load_scope(actor, cluster_id)
    if request.method == "GET":
        return _confirmation_page(request, scope, credential_id, secret_id)
    revoke = scope.bind(access.revoke_secret, tenancy.revoke_secret, credential_id=credential_id, secret_id=secret_id)
    success = "Secret revoked. No new tokens will be issued for it."
    return call_and_redirect(request, revoke, success, f"{scope.url}/{credential_id}")


@require_POST
@organization_page
def credential_disable(
    request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None
) -> HttpResponse:
    """Disable or enable a credential."""
    scope = load_scope(actor, cluster_id)
    is_disabled = request.POST.get("is_disabled") == "true"
    change = scope.bind(
        access.update_credential, tenancy.update_credential, credential_id=credential_id, is_disabled=is_disabled
    )
    success = "Credential disabled. No new tokens will be issued for it." if is_disabled else "Credential enabled."
    return call_and_redirect(request, change, success, f"{scope.url}/{credential_id}")


@require_http_methods(["GET", "POST"])
@organization_page
def credential_revoke(
    request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None
) -> HttpResponse:
    """Ask for confirmation, then delete a credential."""
    scope = load_scope(actor, cluster_id)
    if request.method == "GET":
        return _confirmation_page(request, scope, credential_id)
    revoke = scope.bind(access.revoke_credential, tenancy.revoke_credential, credential_id=credential_id)
    return call_and_redirect(request, revoke, "Credential deleted. No new tokens will be issued for it.", scope.url)


def load_scope(actor: Actor, cluster_id: UUID | None) -> CredentialScope:
    """Return the scope of a cluster, or of the REST API (None). Raises `NotFound`."""
    return CredentialScope(actor, cluster_id, clusters.cluster(actor, cluster_id) if cluster_id else None)


def _creation_form(request: HttpRequest, scope: CredentialScope) -> CredentialForm:
    # Scopes from a page that was opened before a rollback must be refused, not dropped.
    if scope.scopes_refusal and "scopes" not in request.POST:
        return CredentialForm(request.POST or None)
    if scope.cluster_id:
        return ScopedCredentialForm(
            request.POST or None, offered=scope.offered_scopes, preset=request.GET.get("preset", "")
        )
    return ApiCredentialForm(
        request.POST or None,
        clusters=clusters.cluster_names(scope.actor),
        scopes=sorted(API_SCOPES & scope.actor.permissions),
    )


def _bind_create(scope: CredentialScope, form: CredentialForm) -> Callable[[], NewSecret]:
    arguments: dict[str, Any] = {"name": form.cleaned_data["name"], "expires_at": form.expires_at()}
    arguments["has_secret"] = not form.cleaned_data["uses_trust_rule"]
    if "scopes" in form.cleaned_data:
        arguments["scopes"] = form.cleaned_data["scopes"]
    if "limits" in form.cleaned_data:
        arguments["limits"] = form.cleaned_data["limits"]
    return scope.bind(access.create_credential, tenancy.create_credential, **arguments)


def _confirmation_page(
    request: HttpRequest, scope: CredentialScope, credential_id: UUID, secret_id: UUID | None = None
) -> HttpResponse:
    row: Any = selectors.credential(scope.actor, credential_id, scope.cluster_id)
    secret = next((candidate for candidate in row.active_secrets if candidate.pk == secret_id), None)
    if secret_id and secret is None:
        raise NotFound("This credential has no such active secret. It may already have been revoked.")
    context = {"scope": scope, "cluster": scope.cluster, "credential": row, "secret": secret, "target": secret or row}
    return render(request, "console/credential_revoke.html", context)


@transaction.atomic
def _create_once(request: HttpRequest, scope: CredentialScope, create: Callable[[], NewSecret]) -> HttpResponse:
    """Create a credential without a secret, and ask for its first trust rule."""
    return respond_once(request, scope.actor, lambda: redirect(f"{scope.url}/{create().credential.pk}/trust-rules/new"))


@transaction.atomic
def show_secret_once(
    request: HttpRequest,
    scope: CredentialScope,
    create: Callable[[], NewSecret],
    show: Callable[[NewSecret], HttpResponse],
) -> HttpResponse:
    """Create a secret and show it. A reload resubmits the form, and redirects to the credential instead."""

    def respond() -> HttpResponse:
        response = show(created := create())
        response.setdefault("Location", f"{scope.url}/{created.credential.pk}")
        return response

    notice = (
        "The secret was shown once and cannot be shown again. Nothing was changed. "
        "If you did not save it, revoke it here and create a new one."
    )
    return respond_once(request, scope.actor, respond, notice=notice)


def _secret_page(
    request: HttpRequest, scope: CredentialScope, created: NewSecret, *, is_rotation: bool
) -> HttpResponse:
    """Render the page that shows a secret. It is a POST response, so no URL leads back to it."""
    context = {
        "scope": scope,
        "cluster": scope.cluster,
        "credential": created.credential,
        "secret": created.secret,
        "is_rotation": is_rotation,
        "authority": trust.read_certificates(settings.CA_CERT_FILE),
        **client_files(scope, created),
        "token_url": settings.TOKEN_URL,
        "api_url": settings.API_URL,
    }
    return render(request, "console/secret.html", context)


def client_files(scope: CredentialScope, created: NewSecret | None) -> dict[str, Any]:
    """Return the downloadable files. There are none for the REST API or for a cluster without an endpoint."""
    if scope.cluster is None:
        return {}
    client_id, client_secret = (created.credential.client_id, created.secret) if created else ("", "")
    try:
        connection = access.connection_to(scope.cluster.row, client_id=client_id, client_secret=client_secret)
    except NoEndpointYet:
        return {}
    return {
        "env_files": [
            {
                "id": "env-file" if name == "shell" else f"env-file-{name}",
                "format": env_format,
                "text": env_format.render(connection),
            }
            for name, env_format in envfile.FORMATS.items()
        ],
        "trust_files": list(trust.MEDIA_TYPES),
    }
