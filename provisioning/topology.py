"""Asks a cluster's engine which of its nodes run, and which partitions each one leads."""

from __future__ import annotations

from http import HTTPStatus

from django.conf import settings

from provisioning import trust
from provisioning.backends.engine.client import RequestTimeouts
from provisioning.backends.engine.view import NoResponse, ViewClient
from provisioning.selectors import ClusterDetail
from provisioning.spec import Lifecycle, lists_nodes
from tenants import tokens
from tenants.actor import Actor
from tenants.roles import Permission

# A node answers from its memory, and a page asks again soon.
_TIMEOUTS = RequestTimeouts(connect=2.0, read=2.0)


def leadership_of(actor: Actor, cluster: ClusterDetail) -> dict[int, set[int]] | None:
    """Return the partitions that each running node leads, or None if the engine cannot tell. One statement."""
    actor.require(Permission.CLUSTERS_READ)
    row, authority = cluster.row, trust.read_certificates(settings.CA_CERT_FILE)
    if not (lists_nodes(row.release_id) and row.endpoint_grpc and row.lifecycle == Lifecycle.RUNNING and authority):
        return None
    client = ViewClient(row.endpoint_grpc, authority=authority, timeouts=_TIMEOUTS)
    try:
        response = client.request("GET", "nodes", token=tokens.issue_view_token(actor, row.audience_id))
    except NoResponse:
        return None
    if response.status != HTTPStatus.OK or not isinstance(answer := response.content, dict):
        return None
    return {node["id"]: set(node["leads"]) for node in answer["items"]}
