"""Changes a cluster's monitors. Even a monitor's id is workflow state, so an audit event has nothing but the action.

Each function raises as `workflows.start_repair` does.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from common.errors import NotFound
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import change, encode
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission


def create_monitor(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create a monitor, and return it."""
    return _record(actor, cluster, "POST", "monitors", body, "cluster.monitor_created")


def change_monitor(*, actor: Actor, cluster: ClusterDetail, monitor_id: str, body: Mapping[str, Any]) -> dict[str, Any]:
    """Replace a monitor's definition, and return the monitor."""
    return _record(actor, cluster, "PUT", _path_of(monitor_id), body, "cluster.monitor_changed")


def delete_monitor(*, actor: Actor, cluster: ClusterDetail, monitor_id: str) -> None:
    """Delete a monitor with its cases and its model."""
    _record(actor, cluster, "DELETE", _path_of(monitor_id), {}, "cluster.monitor_deleted")


def store_model(*, actor: Actor, cluster: ClusterDetail, monitor_id: str, body: Mapping[str, Any]) -> dict[str, Any]:
    """Store the BPMN model that a monitor is compared with, and return its description."""
    return _record(actor, cluster, "PUT", f"{_path_of(monitor_id)}/model", body, "cluster.monitor_model_stored")


def delete_model(*, actor: Actor, cluster: ClusterDetail, monitor_id: str) -> None:
    """Remove a monitor's model."""
    _record(actor, cluster, "DELETE", f"{_path_of(monitor_id)}/model", {}, "cluster.monitor_model_deleted")


def _path_of(monitor_id: str) -> str:
    if not re.fullmatch("[a-z0-9-]+", monitor_id):
        raise NotFound("This cluster has no such monitor.")
    return f"monitors/{monitor_id}"


def _record(
    actor: Actor, cluster: ClusterDetail, method: str, path: str, body: Mapping[str, Any], action: str
) -> dict[str, Any]:
    actor.require(Permission.WORKFLOWS_WRITE)
    # The answers show a monitor's figures.
    actor.require(Permission.WORKFLOWS_READ)
    answer = change(actor, cluster, path, encode(body), action=action, known={}, method=method)
    audit.record(actor, action=action, target=cluster.row)
    return answer
