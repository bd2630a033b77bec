"""Changes a cluster's limits, pauses its processes, and removes what fills it. The nodes answer these without the view.

Names of processes and messages are workflow state, so an audit event has at most a count. Each function raises as
`workflows.start_repair` does.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import change, encode, send
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission

# The lowest and highest value that the engine takes for each limit.
LIMIT_RANGES = {"instance_megabytes": (1, 10**6), "chain_steps": (10_000, 10**12), "message_megabytes": (1, 10**6)}


def set_limits(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Change some limits, and return all. That can lift a guard, so it needs the right to delete."""
    actor.require(Permission.CLUSTERS_DELETE)
    return _record(actor, cluster, "limits", body, "cluster.limits_changed", method="PATCH")


def pause_process(*, actor: Actor, cluster: ClusterDetail, process_id: str, is_paused: bool) -> dict[str, Any]:
    """Pause or resume a process."""
    verb, action = ("pause", "cluster.process_paused") if is_paused else ("resume", "cluster.process_resumed")
    return _record(actor, cluster, f"{_path_of(process_id)}/{verb}", {}, action)


def cancel_instances(
    *, actor: Actor, cluster: ClusterDetail, process_id: str, body: Mapping[str, Any]
) -> dict[str, Any]:
    """Cancel all instances of a process, or with `dry_run` only preview them."""
    return _record(actor, cluster, f"{_path_of(process_id)}/cancellation", body, "cluster.instances_cancelled")


def delete_messages(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Delete the buffered messages with a name, or with `dry_run` only preview them."""
    return _record(actor, cluster, "messages/deletion", body, "cluster.messages_deleted")


def _path_of(process_id: str) -> str:
    return f"processes/{quote(process_id, safe='', errors='replace')}"


def _record(
    actor: Actor, cluster: ClusterDetail, path: str, body: Mapping[str, Any], action: str, method: str = "POST"
) -> dict[str, Any]:
    actor.require(Permission.WORKFLOWS_WRITE)
    if body.get("dry_run") is True:
        return send(actor, cluster, method, path, encode(body))
    answer = change(actor, cluster, path, encode(body), action=action, known={}, method=method)
    changes = {"count": (None, int(answer["count"]))} if "count" in answer else {}
    audit.record(actor, action=action, target=cluster.row, changes=changes)
    return answer
