"""Remembers that a person wants the sample shop on a cluster that is still being created.

The wish is in the session and not in an address, so that no link can make a browser deploy the sample.
"""

from __future__ import annotations

from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from tenants.actor import Actor
from tenants.roles import Permission

_SESSION_KEY = "pending_sample"


def may_run_sample(actor: Actor) -> bool:
    """Return whether an actor may deploy the sample and start its orders."""
    return {Permission.MODELS_WRITE, Permission.WORKFLOWS_WRITE} <= actor.permissions


def await_sample(request: HttpRequest, cluster_id: UUID) -> HttpResponse:
    """Lead to the page that waits for the cluster, and then runs the sample."""
    request.session[_SESSION_KEY] = str(cluster_id)
    return redirect("console:view_sample", cluster_id)


def is_sample_pending(request: HttpRequest, cluster_id: UUID) -> bool:
    """Return whether this session waits to run the sample on the cluster."""
    return request.session.get(_SESSION_KEY) == str(cluster_id)


def forget_sample(request: HttpRequest, cluster_id: UUID) -> None:
    """End the wait for this cluster."""
    if is_sample_pending(request, cluster_id):
        del request.session[_SESSION_KEY]
