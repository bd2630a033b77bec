"""Credentials: what programs sign in with, for one cluster or for our REST API.

One set of pages serves both: under a cluster's address they are about the cluster's clients, else about the API's.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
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
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError, NotFound
from console.forms import ApiCredentialForm, CredentialForm, ExpiryForm
from console.views.doors import act_and_return, attempt, never_kept, organization_page, status_of
from provisioning import access, envfile, trust
from provisioning import selectors as clusters
from provisioning.errors import NoEndpointYet
from tenants import idempotency, selectors
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.roles import API_SCOPES, Permission
from tenants.services import NewSecret


@dataclass(frozen=True, slots=True)
class Place:
    """What the credentials on a page are for: `cluster` is None for the REST API's."""

    actor: Actor
    cluster_id: UUID | None
    cluster: clusters.ClusterView | None

    def bind(self, for_cluster: Callable[..., Any], for_api: Callable[..., Any], **arguments: Any) -> Callable[[], Any]:
        """The service that applies here, with its arguments."""
        if self.cluster_id:
            return partial(for_cluster, actor=self.actor, cluster_id=self.cluster_id, **arguments)
        return partial(for_api, actor=self.actor, audience_id=None, **arguments)

    @property
    def may_write(self) -> bool:
        """Whether the actor may make and change credentials here."""
        needed = Permission.CREDENTIALS_WRITE if self.cluster_id else Permission.API_CREDENTIALS_WRITE
        return needed in self.actor.permissions

    @property
    def url(self) -> str:
        """The list's address; each credential's pages lie below it."""
        if self.cluster_id:
            return reverse("console:credentials", args=[self.cluster_id])
        return reverse("console:api_credentials")


@require_http_methods(["GET", "POST"])
@never_kept
@organization_page
def credential_list(request: HttpRequest, actor: Actor, cluster_id: UUID | None = None) -> HttpResponse:
    """The credentials of a cluster or of the API; the form makes one more and shows its secret, once."""
    place = _place(actor, cluster_id)
    form = _creation_form(request, place)
    if form.is_valid() and (page := attempt(form, partial(_show_secret_once, request, place, _creation(place, form)))):
        return page
    context = {
        "place": place,
        "cluster": place.cluster,
        "form": form if place.may_write else None,
        "submission": uuid4(),
        "credentials": selectors.credentials_of(actor, cluster_id).items,
    }
    return render(request, "console/credentials.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@never_kept
@organization_page
def credential(request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None) -> HttpResponse:
    """One credential: its secrets with their last use, its end, and its exits."""
    place = _place(actor, cluster_id)
    row = selectors.credential(actor, credential_id, cluster_id)
    # The form names the last valid day, and an expiry at midnight belongs to the day before.
    last_day = row.expires_at and row.expires_at - timedelta(microseconds=1)
    form = ExpiryForm(request.POST or None, initial={"expires_on": last_day})
    if form.is_valid():
        change = place.bind(
            access.update_credential,
            tenancy.update_credential,
            credential_id=credential_id,
            expires_at=form.expires_at(),
        )
        if attempt(form, change):
            return redirect(f"{place.url}/{credential_id}")
    context = {
        "place": place,
        "cluster": place.cluster,
        "credential": row,
        "submission": uuid4(),
        "form": form if place.may_write else None,
    }
    return render(request, "console/credential.html", context, status=status_of(form))


@require_POST
@never_kept
@organization_page
def secret_add(request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None) -> HttpResponse:
    """Rotate: make a second live secret and show it, once."""
    place = _place(actor, cluster_id)
    add = place.bind(access.add_secret, tenancy.add_secret, credential_id=credential_id)
    try:
        return _show_secret_once(request, place, add, is_rotation=True)
    except NotFound:
        raise
    except ControlPlaneError as error:
        messages.error(request, error.message)
        return redirect(f"{place.url}/{credential_id}")


@require_http_methods(["GET", "POST"])
@organization_page
def secret_revoke(
    request: HttpRequest, actor: Actor, credential_id: UUID, secret_id: UUID, cluster_id: UUID | None = None
) -> HttpResponse:
    """Ask for confirmation, then revoke one secret."""
    place = _place(actor, cluster_id)
    if request.method == "GET":
        return _confirmation_page(request, place, credential_id, secret_id)
    revoke = place.bind(access.revoke_secret, tenancy.revoke_secret, credential_id=credential_id, secret_id=secret_id)
    success = "The secret was revoked: it gets no token any more."
    return act_and_return(request, revoke, success, f"{place.url}/{credential_id}")


@require_POST
@organization_page
def credential_disable(
    request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None
) -> HttpResponse:
    """Switch a credential off or on again."""
    place = _place(actor, cluster_id)
    is_disabled = request.POST.get("is_disabled") == "true"
    change = place.bind(
        access.update_credential, tenancy.update_credential, credential_id=credential_id, is_disabled=is_disabled
    )
    success = "The credential is disabled: it gets no token." if is_disabled else "The credential is enabled again."
    return act_and_return(request, change, success, f"{place.url}/{credential_id}")


@require_http_methods(["GET", "POST"])
@organization_page
def credential_revoke(
    request: HttpRequest, actor: Actor, credential_id: UUID, cluster_id: UUID | None = None
) -> HttpResponse:
    """Ask for confirmation, then delete a credential."""
    place = _place(actor, cluster_id)
    if request.method == "GET":
        return _confirmation_page(request, place, credential_id)
    revoke = place.bind(access.revoke_credential, tenancy.revoke_credential, credential_id=credential_id)
    return act_and_return(request, revoke, "The credential was deleted: it gets no token any more.", place.url)


@require_GET
@organization_page
def connect(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """How to reach a cluster: the environment file and the first lines of a client."""
    place = _place(actor, cluster_id)
    return render(request, "console/connect.html", {"cluster": place.cluster, **_client_files(place)})


def _place(actor: Actor, cluster_id: UUID | None) -> Place:
    return Place(actor, cluster_id, clusters.cluster(actor, cluster_id) if cluster_id else None)


def _creation_form(request: HttpRequest, place: Place) -> CredentialForm:
    if place.cluster_id:
        return CredentialForm(request.POST or None)
    return ApiCredentialForm(request.POST or None, scopes=sorted(API_SCOPES & place.actor.permissions))


def _creation(place: Place, form: CredentialForm) -> Callable[[], NewSecret]:
    wish: dict[str, Any] = {"name": form.cleaned_data["name"], "expires_at": form.expires_at()}
    if "scopes" in form.cleaned_data:
        wish["scopes"] = form.cleaned_data["scopes"]
    return place.bind(access.create_credential, tenancy.create_credential, **wish)


def _confirmation_page(
    request: HttpRequest, place: Place, credential_id: UUID, secret_id: UUID | None = None
) -> HttpResponse:
    row: Any = selectors.credential(place.actor, credential_id, place.cluster_id)
    secret = next((one for one in row.live_secrets if one.pk == secret_id), None)
    if secret_id and secret is None:
        raise NotFound("This credential has no such live secret. It may have been revoked already.")
    context = {"place": place, "cluster": place.cluster, "credential": row, "secret": secret, "target": secret or row}
    return render(request, "console/credential_revoke.html", context)


@transaction.atomic
def _show_secret_once(
    request: HttpRequest, place: Place, make: Callable[[], NewSecret], *, is_rotation: bool = False
) -> HttpResponse:
    """Make a secret and show it. A reload sends the same form again, and leads to the credential instead."""
    fields = {name: values for name, values in request.POST.lists() if name != "csrfmiddlewaretoken"}
    key = idempotency.fingerprint("POST", request.path, {"submission": str(uuid4())} | fields)
    begun = idempotency.begin(actor=place.actor, key=key, fingerprint=key)
    if isinstance(begun, idempotency.Answer):
        messages.info(
            request,
            "The secret was shown once and cannot be shown again. Nothing was changed. "
            "If you did not store it, revoke it here and make a new one.",
        )
        return redirect(begun.headers["Location"])
    made = make()
    idempotency.finish(begun, idempotency.Answer(302, "", {"Location": f"{place.url}/{made.credential.pk}"}))
    return _secret_page(request, place, made, is_rotation=is_rotation)


def _secret_page(request: HttpRequest, place: Place, made: NewSecret, *, is_rotation: bool) -> HttpResponse:
    """The only page that ever shows a secret: an answer to a post, so no address leads to it again."""
    context = {
        "place": place,
        "cluster": place.cluster,
        "credential": made.credential,
        "secret": made.secret,
        "is_rotation": is_rotation,
        "authority": trust.read_certificates(settings.CA_CERT_FILE),
        **_client_files(place, made.credential.client_id, made.secret),
        "token_url": settings.TOKEN_URL,
        "api_url": settings.API_URL,
    }
    return render(request, "console/secret.html", context)


def _client_files(place: Place, client_id: str = "", client_secret: str = "") -> dict[str, Any]:
    """What the page offers for download; nothing while the cluster has no address yet, and for the REST API."""
    if place.cluster_id is None:
        return {}
    try:
        found = access.connection(place.actor, place.cluster_id, client_id=client_id, client_secret=client_secret)
    except NoEndpointYet:
        return {}
    return {
        "env_files": [
            {"id": "env-file" if name == "shell" else f"env-file-{name}", "format": one, "text": one.render(found)}
            for name, one in envfile.FORMATS.items()
        ],
        "trust_files": list(trust.MEDIA_TYPES),
    }
