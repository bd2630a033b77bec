"""Resolves the organization that a link or form belongs to: it is named there, or it owns the object in the URL."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpRequest

from billing.selectors.invoices import get_invoice
from common.errors import NotFound, NotPermitted
from provisioning import selectors
from tenants import auth
from tenants import selectors as tenancy
from tenants.actor import Actor
from tenants.services.webhooks.subscriptions import get_webhook


def _find_cluster(actor: Actor, cluster_id: UUID) -> object:
    if actor.sees_only_tasks:
        return selectors.cluster(actor, cluster_id, for_tasks=True)
    # A deleted cluster still has pages for its archive.
    return selectors.archive_source(actor, cluster_id)


_FINDERS: dict[str, Callable[[Actor, UUID], object]] = {
    "cluster_id": _find_cluster,
    "group_id": tenancy.group,
    "backup_id": selectors.backup,
    "operation_id": selectors.operation,
    "credential_id": tenancy.credential,
    "invoice_id": get_invoice,
    "hook_id": get_webhook,
}


def follow_named(request: HttpRequest, actor: Actor) -> Actor:
    """Act in the organization that a form or a link names, even if another tab has switched since."""
    organization_id = request.POST.get("in_organization") or request.GET.get("organization")
    return (
        _switch_to(request, auth.act_in(request, organization_id))
        if organization_id and organization_id != str(actor.organization_id)
        else actor
    )


def follow_link(request: HttpRequest, actor: Actor, parameters: Mapping[str, Any]) -> Actor | None:
    """Switch to the user's other organization that owns the object in the URL. Return None if there is none."""
    name = next((name for name in _FINDERS if name in parameters), None)
    if name is None:
        return None
    others = [entry.id for entry in tenancy.organizations_of(actor) if entry.id != actor.organization_id]
    for organization_id in others:
        with suppress(NotFound, NotPermitted):
            candidate = auth.act_in(request, organization_id)
            _FINDERS[name](candidate, parameters[name])
            return _switch_to(request, candidate)
    if others and actor.organization_id:
        auth.act_in(request, actor.organization_id)  # the search changed the row-level security scope
    return None


def _switch_to(request: HttpRequest, actor: Actor) -> Actor:
    # Polling in one window must not switch the organization in other windows.
    if "HX-Request" not in request.headers:
        auth.switch_organization(request, actor.organization)
        name = next(it.name for it in tenancy.organizations_of(actor) if it.id == actor.organization)
        messages.info(request, f"You are now in the organization “{name}”.")
    return actor
