"""What the audit trail may know of each change to a cluster's workflows, and who may make the change.

This is an allow-list, so it is written by hand. Names of processes, messages and monitors are workflow state. Only
counts and the random ids that a view makes are not.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import timedelta
from typing import NamedTuple

from common.errors import NotFound
from provisioning.workflows.contract import Json
from tenants.audit import Changes
from tenants.roles import Permission

_REPAIR_TYPES = ("retry", "cancel", "set_variables", "move", "migrate")
_REPAIR_COUNTS = ("pending_count", "succeeded_count", "failed_count", "skipped_count")
_GENERATED_IDS = {
    "webhook": "wh_[0-9a-f]{16}",
    "export": "ex_[0-9a-f]{16}",
    "source": "so_[0-9a-f]{16}",
    "sender_key": "sk_[0-9a-f]{16}",
    "erasure": "er_[0-9a-f]{16}",
}


class Rule(NamedTuple):
    """How one operation is audited.

    Attributes:
        of_request: what is known even if the view does not confirm. It gets the body, and the path's part as `id`.
        of_response: what is added once the view has.
        needs: a permission besides the route's scopes.
        once_within: for how long an event also stands for its repeats.
    """

    action: str
    of_request: Callable[[Json], Changes] = lambda _: {}
    of_response: Callable[[Json], Changes] = lambda _: {}
    needs: Permission | None = None
    once_within: timedelta | None = None


def _id_of(kind: str, member: str = "id") -> Callable[[Json], Changes]:
    def read(content: Json) -> Changes:
        if not re.fullmatch(_GENERATED_IDS[kind], content[member]):
            raise NotFound(f"This cluster has no such {kind}.")
        return {kind: (None, content[member])}

    return read


def _type_of(repair: Json) -> Changes:
    return {"type": (None, repair["type"] if repair["type"] in _REPAIR_TYPES else "other")}


def _summarize(repair: Json) -> Changes:
    count = sum(int(repair[name]) for name in _REPAIR_COUNTS)
    return {**_type_of(repair), "repair": (None, int(repair["id"])), "instances": (None, count)}


def _count(removed: Json) -> Changes:
    return {"count": (None, int(removed["count"]))}


def _count_new(deployment: Json) -> Changes:
    return {"count": (None, sum(bool(it["is_new"]) for it in deployment["items"]))}


def _count_erased(report: Json) -> Changes:
    counts = {
        f"{noun}s": (None, int(report[f"{noun}_count"]))
        for noun in ("instance", "message", "event", "case", "document")
    }
    if report.get("evaluation_count"):
        counts["evaluations"] = (None, int(report["evaluation_count"]))
    return {**_id_of("erasure")(report), **counts}


# A webhook's messages show what the view does, and the responses about a monitor show its figures.
_READ = Permission.WORKFLOWS_READ
RULES = {
    "start_repair": Rule("cluster.repair_started", lambda body: _type_of(body["action"]), _summarize),
    "stop_repair": Rule("cluster.repair_stopped", of_response=_summarize),
    "rebuild_view": Rule("cluster.view_rebuilt"),
    "create_webhook": Rule("cluster.webhook_created", of_response=_id_of("webhook"), needs=_READ),
    "change_webhook": Rule("cluster.webhook_changed", _id_of("webhook")),
    "rotate_webhook_secret": Rule("cluster.webhook_secret_rotated", _id_of("webhook")),
    "delete_webhook": Rule("cluster.webhook_deleted", _id_of("webhook")),
    "test_webhook": Rule("cluster.webhook_tested", _id_of("webhook")),
    "replay_delivery": Rule("cluster.delivery_replayed", of_response=_id_of("webhook", "webhook_id")),
    "create_export": Rule("cluster.export_created", of_response=_id_of("export")),
    "change_export": Rule("cluster.export_changed", _id_of("export")),
    "rotate_export_secret": Rule("cluster.export_secret_rotated", _id_of("export")),
    "delete_export": Rule("cluster.export_deleted", _id_of("export")),
    "claim_task": Rule("cluster.task_claimed"),
    "release_task": Rule("cluster.task_released"),
    "assign_task": Rule("cluster.task_assigned"),
    "change_task": Rule("cluster.task_changed"),
    "complete_task": Rule("cluster.task_completed"),
    "create_source": Rule("cluster.source_created", of_response=_id_of("source")),
    "change_source": Rule("cluster.source_changed", _id_of("source")),
    "delete_source": Rule("cluster.source_deleted", _id_of("source")),
    "create_sender_key": Rule("cluster.sender_key_created", of_response=_id_of("sender_key")),
    "change_sender_key": Rule("cluster.sender_key_changed", _id_of("sender_key")),
    "delete_sender_key": Rule("cluster.sender_key_revoked", _id_of("sender_key")),
    "try_decision": Rule("cluster.decision_tried", needs=_READ),
    "change_connectors": Rule("cluster.connectors_switched"),
    "store_connector_secret": Rule("cluster.connector_secret_stored"),
    "delete_connector_secret": Rule("cluster.connector_secret_deleted"),
    # The editor saves by itself, and audit events are never deleted.
    "store_draft": Rule("cluster.draft_stored", needs=Permission.MODELS_WRITE, once_within=timedelta(hours=1)),
    "rename_draft": Rule("cluster.draft_renamed", needs=Permission.MODELS_WRITE),
    "delete_draft": Rule("cluster.draft_deleted", needs=Permission.MODELS_WRITE),
    "create_monitor": Rule("cluster.monitor_created", needs=_READ),
    "change_monitor": Rule("cluster.monitor_changed", needs=_READ),
    "delete_monitor": Rule("cluster.monitor_deleted", needs=_READ),
    "store_monitor_model": Rule("cluster.monitor_model_stored", needs=_READ),
    "delete_monitor_model": Rule("cluster.monitor_model_deleted", needs=_READ),
    # A higher limit lifts a guard.
    "set_engine_limits": Rule("cluster.limits_changed", needs=Permission.CLUSTERS_DELETE),
    "change_retention": Rule("cluster.retention_changed", needs=Permission.CLUSTERS_DELETE),
    "start_erasure": Rule("cluster.data_erased", of_response=_count_erased, needs=Permission.CLUSTERS_DELETE),
    "delete_erasure": Rule("cluster.erasure_deleted", _id_of("erasure"), needs=Permission.CLUSTERS_DELETE),
    "choose_business_key": Rule("cluster.business_key_chosen"),
    "deploy_models": Rule("cluster.models_deployed", of_response=_count_new, needs=Permission.MODELS_WRITE),
    "delete_resource": Rule("cluster.model_deleted", needs=Permission.MODELS_WRITE),
    "start_instance": Rule("cluster.instance_started"),
    "publish_message": Rule("cluster.message_published"),
    "broadcast_signal": Rule("cluster.signal_broadcast"),
    "complete_job": Rule("cluster.job_completed"),
    "fail_job": Rule("cluster.job_failed"),
    "throw_job_error": Rule("cluster.job_error_thrown"),
    "trigger_event": Rule("cluster.event_triggered"),
    "add_sample": Rule("cluster.sample_added", needs=Permission.MODELS_WRITE),
    "remove_sample": Rule("cluster.sample_removed", needs=Permission.MODELS_WRITE),
    "pause_process": Rule("cluster.process_paused"),
    "resume_process": Rule("cluster.process_resumed"),
    "cancel_process_instances": Rule("cluster.instances_cancelled", of_response=_count),
    "upload_document": Rule("cluster.document_uploaded"),
    "upload_task_document": Rule("cluster.document_uploaded"),
    "delete_documents": Rule("cluster.documents_deleted", of_response=_count),
    "delete_messages": Rule("cluster.messages_deleted", of_response=_count),
}
