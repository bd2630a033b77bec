"""Asks a cluster's view with the actor's own rights, and keeps nothing of the question or the answer.

The view's sentences may quote workflow state. Show an error's message to the caller, and never store or log it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any
from urllib.parse import quote, urlencode

from common.errors import InvalidRequest, NotFound
from provisioning import policy
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import change, encode, send
from provisioning.workflows.filters import check_filter, list_samples, read_conditions
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission

REPAIR_TYPES = ("retry", "cancel", "set_variables", "move", "migrate")
STALL_REASONS = (
    "incident",
    "no_worker",
    "overdue_timer",
    "unmatched_message",
    "long_wait",
    "lagging_view",
    "lagging_export",
    "lagging_source",
    "waiting_case",
    "unreadable_data",
    "shortage",
    "paused_process",
)

_COUNTS = ("pending_count", "succeeded_count", "failed_count", "skipped_count")
_GENERATED_IDS = {"webhook": "wh_[0-9a-f]{16}", "export": "ex_[0-9a-f]{16}", "source": "so_[0-9a-f]{16}"}


def ask(
    actor: Actor, cluster: ClusterDetail, path: str, parameters: Mapping[str, str | Sequence[str]] | None = None
) -> dict[str, Any]:
    """Return the view's answer. `path` is relative to /view/v1/, with its variable parts quoted. One statement.

    Raises:
        NotPermitted: the actor may not read workflows, or the question needs `variables:read`.
        InvalidRequest, NotFound, Conflict: the view refused, and the message is its sentence.
        ViewUnavailable: the cluster has no view, or it cannot be asked now.
    """
    actor.require(Permission.WORKFLOWS_READ)
    if path in ("instances", "incidents", "jobs"):
        check_filter(cluster.situation.release, parameters or {})
    query = urlencode(parameters or {}, doseq=True, errors="replace")
    target = quote(path, safe="/%", errors="replace") + (f"?{query}" if query else "")
    return send(actor, cluster, "GET", target)


def start_repair(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Start a repair in the actor's name and return it, or with `dry_run` only preview its instances.

    Raises as `ask`. After `OutcomeUnknown` the transaction has an audit event, and should be committed.
    """
    actor.require(Permission.WORKFLOWS_WRITE)
    action, is_dry_run = body.get("action"), body.get("dry_run", False)
    kind = action.get("type") if isinstance(action, Mapping) else None
    # The audit trail depends on these two, so the view must not read them in another way.
    if kind not in REPAIR_TYPES:
        raise InvalidRequest(f"“action.type” must be one of: {', '.join(REPAIR_TYPES)}.", field="action")
    if not isinstance(is_dry_run, bool):
        raise InvalidRequest("“dry_run” must be true or false.", field="dry_run")
    wanted = body.get("filter", {})
    check_filter(cluster.situation.release, wanted)
    content = encode({**body, "requested_by": actor.label})
    if is_dry_run:
        preview = send(actor, cluster, "POST", "repairs", content)
        # Engines before 1.7.0 only count.
        if "samples" not in preview:
            has_samples = wanted and preview["instance_count"] and Permission.WORKFLOWS_READ in actor.permissions
            preview["samples"] = list_samples(partial(ask, actor, cluster), wanted) if has_samples else []
            preview |= {"conditions": [it.describe() for it in read_conditions(wanted)], "preview_id": None}
        return preview
    action_name = "cluster.repair_started"
    repair = change(actor, cluster, "repairs", content, action=action_name, known={"type": (None, kind)})
    audit.record(actor, action=action_name, target=cluster.row, changes=_summarize(repair))
    return repair


def stop_repair(*, actor: Actor, cluster: ClusterDetail, repair_id: int) -> dict[str, Any]:
    """Skip the instances that a repair has not begun with, and return the repair. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action = "cluster.repair_stopped"
    repair = change(actor, cluster, f"repairs/{repair_id:d}/stop", b"{}", action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_summarize(repair))
    return repair


def rebuild_view(*, actor: Actor, cluster: ClusterDetail) -> dict[str, Any]:
    """Make the view read the engine's log again, which loses older history. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action = "cluster.view_rebuilt"
    answer = change(actor, cluster, "rebuild", b"{}", action=action, known={})
    audit.record(actor, action=action, target=cluster.row)
    return answer


def create_webhook(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create a webhook, and return it with its secret. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    # Its messages show what the view does.
    actor.require(Permission.WORKFLOWS_READ)
    action = "cluster.webhook_created"
    webhook = change(actor, cluster, "webhooks", encode(body), action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("webhook", webhook["id"]))
    return webhook


def delete_webhook(*, actor: Actor, cluster: ClusterDetail, webhook_id: str) -> None:
    """Delete a webhook with its deliveries. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.webhook_deleted", _name("webhook", webhook_id)
    change(actor, cluster, f"webhooks/{webhook_id}", b"{}", action=action, known=known, method="DELETE")
    audit.record(actor, action=action, target=cluster.row, changes=known)


def send_webhook_test(*, actor: Actor, cluster: ClusterDetail, webhook_id: str) -> dict[str, Any]:
    """Queue a test message, and return its delivery. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.webhook_tested", _name("webhook", webhook_id)
    delivery = change(actor, cluster, f"webhooks/{webhook_id}/test", b"{}", action=action, known=known)
    audit.record(actor, action=action, target=cluster.row, changes=known)
    return delivery


def replay_delivery(*, actor: Actor, cluster: ClusterDetail, delivery_id: int) -> dict[str, Any]:
    """Queue a delivery's message again, and return the pending delivery. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action = "cluster.delivery_replayed"
    delivery = change(actor, cluster, f"deliveries/{delivery_id:d}/replay", b"{}", action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("webhook", delivery["webhook_id"]))
    return delivery


def create_export(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create an export, and return it. With variables, that needs `variables:read`. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    actor.require(Permission.WORKFLOWS_READ)
    policy.enforce(policy.export_refusal(cluster.situation, body["kind"]))
    action = "cluster.export_created"
    export = change(actor, cluster, "exports", encode(body), action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("export", export["id"]))
    return export


def delete_export(*, actor: Actor, cluster: ClusterDetail, export_id: str) -> None:
    """Delete an export. Its destination keeps what it has. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.export_deleted", _name("export", export_id)
    change(actor, cluster, f"exports/{export_id}", b"{}", action=action, known=known, method="DELETE")
    audit.record(actor, action=action, target=cluster.row, changes=known)


def create_source(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create a source, and return it. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    actor.require(Permission.WORKFLOWS_READ)
    action = "cluster.source_created"
    source = change(actor, cluster, "sources", encode(body), action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("source", source["id"]))
    return source


def delete_source(*, actor: Actor, cluster: ClusterDetail, source_id: str) -> None:
    """Delete a source. Its events and messages stay. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.source_deleted", _name("source", source_id)
    change(actor, cluster, f"sources/{source_id}", b"{}", action=action, known=known, method="DELETE")
    audit.record(actor, action=action, target=cluster.row, changes=known)


def _name(kind: str, generated_id: str) -> audit.Changes:
    """Return all that the audit trail may know of a webhook, export or source. Raises `NotFound` for other text."""
    if not re.fullmatch(_GENERATED_IDS[kind], generated_id):
        raise NotFound(f"This cluster has no such {kind}.")
    return {kind: (None, generated_id)}


def _summarize(repair: Mapping[str, Any]) -> audit.Changes:
    """Return all that the audit trail may know of a repair."""
    return {
        "type": (None, repair["type"] if repair["type"] in REPAIR_TYPES else "other"),
        "repair": (None, int(repair["id"])),
        "instances": (None, sum(int(repair[name]) for name in _COUNTS)),
    }
