"""Asks a cluster's engine which of its nodes run, and which partitions each one leads."""

from __future__ import annotations

from provisioning.domain.releases import Feature, supports
from provisioning.selectors import ClusterDetail
from provisioning.selectors.nodes import query_any_node
from tenants.actor import Actor
from tenants.roles import Permission


def leadership_of(actor: Actor, cluster: ClusterDetail) -> dict[int, set[int]] | None:
    """Return the partitions that each running node leads, or None if the engine cannot tell. One statement."""
    actor.require(Permission.CLUSTERS_READ)
    answer = (
        query_any_node(actor, cluster.row, "nodes") if supports(cluster.row.release_id, Feature.NODE_LIST) else None
    )
    return {node["id"]: set(node["leads"]) for node in answer["items"]} if answer else None
