"""Whether a cluster has the health that a request needs."""

from __future__ import annotations

from collections.abc import Collection

from provisioning.domain.data_loss import name_nodes
from provisioning.domain.health import NodeState, describe_missing
from provisioning.domain.situation import Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import NotAvailable
from provisioning.policy.declaration import Declaration, Need
from provisioning.policy.kinds import is_change

_AWAIT_NODE = "Try again when every node is back; if that takes more than a few minutes, an operator must act."


def health_refusal(
    declared: Declaration, situation: Situation, *, cured_nodes: Collection[int] = ()
) -> NotAvailable | None:
    """Return why the cluster's health rules out a request, with the way out, or None.

    Args:
        cured_nodes: the nodes that the request may bring back, or no longer needs.
    """
    health = situation.health
    is_running = situation.lifecycle is Lifecycle.RUNNING
    # Of the requests that a suspended cluster takes, only these start its nodes.
    if declared.needs is Need.NOTHING or not (is_running or declared.is_rollout or declared.changes_region):
        return None
    if not is_running and health.down_nodes:
        return NotAvailable(
            f"The cluster last ran without {name_nodes(health.down_nodes)}, and cannot be {declared.participle} "
            "without all its nodes. Resume the cluster first, to see whether they are all back."
        )
    if is_running and not health.serves and declared.needs is not Need.NO_MISSING_NODE:
        if situation.region.maintenance_since is not None:
            advice = "Try again when the region’s maintenance ends."
        else:
            advice = "This cluster’s conditions say what it is waiting for."
        return NotAvailable(f"Only a healthy cluster can be {declared.participle}. {advice}")
    return None if declared.needs is Need.MAJORITY else _node_refusal(declared, situation, cured_nodes)


def _node_refusal(declared: Declaration, situation: Situation, cured_nodes: Collection[int]) -> NotAvailable | None:
    health = situation.health
    if missing := set(_list_missing(declared, situation)).difference(cured_nodes):
        cause = f"{describe_missing(missing)} The cluster cannot be {declared.participle} without all its nodes."
        return NotAvailable(f"{cause} {_AWAIT_NODE} {declared.way_out}".rstrip())
    if declared.needs is Need.FULL_HEALTH and (health.is_short or health.list_nodes(NodeState.SHORT)):
        return NotAvailable(
            f"The cluster cannot be {declared.participle} while it is short of memory or disk. First free some, or "
            "resize the cluster to a larger size."
        )
    return None


def _list_missing(declared: Declaration, situation: Situation) -> tuple[int, ...]:
    """Return the missing nodes, except one that the open change may just be restarting. A restore would end that."""
    health = situation.health
    if declared.reads_backup:
        return health.missing_for_restore
    if is_change(situation.operation):
        return tuple(node_id for node_id in health.missing_nodes if node_id in health.down_nodes)
    return health.missing_nodes
