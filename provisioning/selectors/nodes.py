"""Ask a cluster's endpoint for something that the caller can do without, and so will not wait for."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

from django.conf import settings

from common import pools
from flowplane_shared.sleep import PASSIVE_SCOPE
from provisioning import trust
from provisioning.backends.engine.client import RequestTimeouts
from provisioning.backends.engine.view import NoResponse, ViewClient
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster
from tenants import tokens
from tenants.actor import Actor

# These answers are cheap, and a page asks again soon.
_TIMEOUTS = RequestTimeouts(connect=2.0, read=2.0)


def query_any_node(actor: Actor, row: Cluster, target: str) -> dict[str, Any] | None:
    """Return the answer, or None if the engine gives none or sleeps. This is no use of the cluster. One statement."""
    authority = trust.read_certificates(settings.CA_CERT_FILE)
    if row.is_asleep or not (row.endpoint_grpc and row.lifecycle == Lifecycle.RUNNING and authority):
        return None
    edge = settings.INTERNAL_EDGES.get(row.region_id)
    client = ViewClient(
        row.endpoint_grpc, authority=authority, timeouts=_TIMEOUTS, region=row.region_id, part=target, edge=edge
    )
    scopes = [PASSIVE_SCOPE] if row.sleeps_when_unused else []
    try:
        response = client.request("GET", target, token=tokens.issue_view_token(actor, row.audience_id, scopes))
    except NoResponse, pools.NoSlot:
        return None
    return answer if response.status == HTTPStatus.OK and isinstance(answer := response.content, dict) else None
