"""Remembers that a person wants the sample shop on a cluster that is still being created.

The wish is in the session and not in an address, so that no link can make a browser deploy the sample.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.http import HttpRequest
from django.urls import reverse
from django.utils import timezone

from tenants.actor import Actor
from tenants.roles import Permission

_SESSION_KEY = "pending_sample"
_LONGEST_WAIT = timedelta(minutes=15)


def may_run_sample(actor: Actor) -> bool:
    """Return whether an actor may deploy the sample and start its orders."""
    return {Permission.MODELS_WRITE, Permission.WORKFLOWS_WRITE} <= actor.permissions


def await_sample(request: HttpRequest, cluster_id: UUID) -> str:
    """Begin the wait, and return the address of the page that runs the sample once the cluster runs."""
    request.session[_SESSION_KEY] = {"cluster": str(cluster_id), "since": timezone.now().isoformat()}
    return reverse("console:view_sample", args=[cluster_id])


def is_sample_pending(request: HttpRequest, cluster_id: UUID) -> bool:
    """Return whether this session waits to run the sample on the cluster."""
    return bool(request.session.get(_SESSION_KEY, {}).get("cluster") == str(cluster_id))


def has_waited_too_long(request: HttpRequest) -> bool:
    """Return whether this session's pending sample is to be given up."""
    return timezone.now() - datetime.fromisoformat(request.session[_SESSION_KEY]["since"]) > _LONGEST_WAIT


def forget_sample(request: HttpRequest, cluster_id: UUID) -> None:
    """End the wait for this cluster."""
    if is_sample_pending(request, cluster_id):
        del request.session[_SESSION_KEY]
