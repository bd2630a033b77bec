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
from provisioning.workflows.contract import Json, members_of
from tenants.audit import Changes
from tenants.roles import Permission

_REPAIR_TYPES = members_of("RepairAction")["type"]["enum"]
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
        action: empty for an operation that changes nothing, and so has no audit event.
        sentence: what the audit page shows for the action. Its subject is the event's actor.
        of_request: what is known even if the view does not confirm. It gets the body, and the path's part as `id`.
        of_response: what is added once the view has.
        needs: a permission besides the route's scopes.
        once_within: for how long an event also stands for its repeats.
    """

    action: str
    sentence: str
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


def _count_changed(outcomes: Json) -> Changes:
    return {"count": (None, sum(bool(it["is_changed"]) for it in outcomes["items"]))}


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
_MODELS = Permission.MODELS_WRITE
# An import has thousands of some requests.
_HOUR = timedelta(hours=1)
_PLAYS_MODELS = Rule("", "", needs=_MODELS)
RULES = {
    "run_model": _PLAYS_MODELS,
    "replay_instances": _PLAYS_MODELS,
    "start_repair": Rule(
        "cluster.repair_started", "Started a batch operation", lambda body: _type_of(body["action"]), _summarize
    ),
    "stop_repair": Rule("cluster.repair_stopped", "Stopped a batch operation", of_response=_summarize),
    "rebuild_view": Rule("cluster.view_rebuilt", "Rebuilt a cluster’s history", needs=Permission.CLUSTERS_DELETE),
    "create_webhook": Rule("cluster.webhook_created", "Created a webhook", of_response=_id_of("webhook"), needs=_READ),
    "change_webhook": Rule("cluster.webhook_changed", "Changed a webhook", _id_of("webhook")),
    "rotate_webhook_secret": Rule("cluster.webhook_secret_rotated", "Rotated a webhook’s secret", _id_of("webhook")),
    "delete_webhook": Rule("cluster.webhook_deleted", "Deleted a webhook", _id_of("webhook")),
    "test_webhook": Rule("cluster.webhook_tested", "Sent a test to a webhook", _id_of("webhook")),
    "replay_delivery": Rule(
        "cluster.delivery_replayed", "Replayed a webhook’s delivery", of_response=_id_of("webhook", "webhook_id")
    ),
    "create_export": Rule("cluster.export_created", "Set up an export", of_response=_id_of("export")),
    "change_export": Rule("cluster.export_changed", "Changed an export", _id_of("export")),
    "rotate_export_secret": Rule("cluster.export_secret_rotated", "Rotated an export’s secret", _id_of("export")),
    "delete_export": Rule("cluster.export_deleted", "Removed an export", _id_of("export")),
    "claim_task": Rule("cluster.task_claimed", "Claimed a task"),
    "release_task": Rule("cluster.task_released", "Released a task"),
    "assign_task": Rule("cluster.task_assigned", "Handed a task over"),
    "change_task": Rule("cluster.task_changed", "Changed a task’s dates, priority or candidates"),
    "change_tasks": Rule("cluster.tasks_changed", "Handed over, released or postponed tasks", of_response=_count),
    "add_task_comment": Rule("cluster.task_comment_added", "Commented on a task"),
    "change_task_comment": Rule("cluster.task_comment_changed", "Changed a comment on a task"),
    "delete_task_comment": Rule("cluster.task_comment_deleted", "Deleted a comment on a task"),
    "save_task_draft": Rule("cluster.task_draft_saved", "Saved a task’s entries", once_within=timedelta(hours=1)),
    "delete_task_draft": Rule("cluster.task_draft_deleted", "Discarded a task’s entries"),
    "complete_task": Rule("cluster.task_completed", "Completed a task"),
    "save_view": Rule("cluster.list_saved", "Saved a view of a list"),
    "delete_saved_view": Rule("cluster.saved_list_deleted", "Deleted a saved view"),
    "save_task_view": Rule("cluster.task_list_saved", "Saved a view of their tasks"),
    "delete_task_view": Rule("cluster.saved_task_list_deleted", "Deleted a saved view of their tasks"),
    "choose_task_columns": Rule(
        "cluster.task_columns_chosen", "Chose the columns of their task lists", once_within=timedelta(hours=1)
    ),
    "create_source": Rule("cluster.source_created", "Added a Kafka source", of_response=_id_of("source")),
    "change_source": Rule("cluster.source_changed", "Changed a Kafka source", _id_of("source")),
    "rewind_source": Rule("cluster.source_rewound", "Let a Kafka source read records again", _id_of("source")),
    "dismiss_missed_records": Rule(
        "cluster.source_records_dismissed", "Dismissed the Kafka records that a restore took back", _id_of("source")
    ),
    "cancel_source_rewind": Rule(
        "cluster.source_rewind_cancelled", "Stopped a Kafka source from reading records again", _id_of("source")
    ),
    "delete_source": Rule("cluster.source_deleted", "Removed a Kafka source", _id_of("source")),
    "create_sender_key": Rule("cluster.sender_key_created", "Created a sender key", of_response=_id_of("sender_key")),
    "change_sender_key": Rule("cluster.sender_key_changed", "Changed a sender key", _id_of("sender_key")),
    "delete_sender_key": Rule("cluster.sender_key_revoked", "Revoked a sender key", _id_of("sender_key")),
    "try_decision": Rule("cluster.decision_tried", "Tried a decision", needs=_READ),
    "change_connectors": Rule("cluster.connectors_switched", "Switched a cluster’s connectors on or off"),
    "store_connector_secret": Rule("cluster.connector_secret_stored", "Saved a secret for connectors"),
    "delete_connector_secret": Rule("cluster.connector_secret_deleted", "Deleted a secret for connectors"),
    # The editor saves by itself, and audit events are never deleted.
    "store_draft": Rule(
        "cluster.draft_stored", "Saved a model’s draft", needs=Permission.MODELS_WRITE, once_within=timedelta(hours=1)
    ),
    "rename_draft": Rule("cluster.draft_renamed", "Renamed a model’s draft", needs=Permission.MODELS_WRITE),
    "delete_draft": Rule("cluster.draft_deleted", "Deleted a model’s draft", needs=Permission.MODELS_WRITE),
    "create_monitor": Rule("cluster.monitor_created", "Created a monitor", needs=_READ),
    "change_monitor": Rule("cluster.monitor_changed", "Changed a monitor", needs=_READ),
    "delete_monitor": Rule("cluster.monitor_deleted", "Deleted a monitor", needs=_READ),
    "store_monitor_model": Rule("cluster.monitor_model_stored", "Uploaded a monitor’s model", needs=_READ),
    "delete_monitor_model": Rule("cluster.monitor_model_deleted", "Removed a monitor’s model", needs=_READ),
    "set_job_limit": Rule("cluster.job_limit_set", "Set a job limit"),
    "delete_job_limit": Rule("cluster.job_limit_deleted", "Removed a job limit"),
    "store_cluster_variable": Rule(
        "cluster.variable_stored", "Saved a cluster variable", needs=Permission.MODELS_WRITE
    ),
    "delete_cluster_variable": Rule(
        "cluster.variable_deleted", "Deleted a cluster variable", needs=Permission.MODELS_WRITE
    ),
    "set_time_zone": Rule(
        "cluster.time_zone_changed", "Changed the time zone of Camunda 7 models", needs=Permission.MODELS_WRITE
    ),
    # A higher limit lifts a guard.
    "set_engine_limits": Rule("cluster.limits_changed", "Changed a cluster’s limits", needs=Permission.CLUSTERS_DELETE),
    "set_engine_settings": Rule(
        "cluster.engine_settings_changed", "Changed a cluster’s engine settings", needs=Permission.CLUSTERS_DELETE
    ),
    "change_retention": Rule(
        "cluster.retention_changed", "Changed how long a cluster keeps its history", needs=Permission.CLUSTERS_DELETE
    ),
    "start_erasure": Rule(
        "cluster.data_erased", "Erased workflow data", of_response=_count_erased, needs=Permission.CLUSTERS_DELETE
    ),
    "delete_erasure": Rule(
        "cluster.erasure_deleted", "Deleted an erasure’s report", _id_of("erasure"), needs=Permission.CLUSTERS_DELETE
    ),
    "erase_change_values": Rule(
        "cluster.change_values_erased",
        "Erased values in a cluster’s change log",
        of_response=_count,
        needs=Permission.CLUSTERS_DELETE,
    ),
    "set_performance_settings": Rule(
        "cluster.performance_settings_changed", "Changed the target time or split of a process"
    ),
    "choose_business_key": Rule("cluster.business_key_chosen", "Chose the business key of a process"),
    "deploy_models": Rule(
        "cluster.models_deployed", "Deployed models", of_response=_count_new, needs=Permission.MODELS_WRITE
    ),
    "delete_resource": Rule("cluster.model_deleted", "Deleted a version of a model", needs=Permission.MODELS_WRITE),
    "open_import": Rule("cluster.import_opened", "Began an import from Camunda 7", needs=_MODELS),
    "import_deployment": Rule("cluster.models_imported", "Imported models", needs=_MODELS, once_within=_HOUR),
    "stage_instances": Rule("cluster.instances_staged", "Staged imported instances", needs=_MODELS, once_within=_HOUR),
    "change_imported_instances": Rule(
        "cluster.instances_returned", "Left instances to Camunda 7", of_response=_count_changed, needs=_MODELS
    ),
    "commit_import": Rule("cluster.import_committed", "Committed an import", needs=_MODELS),
    "abort_import": Rule("cluster.import_aborted", "Aborted an import", needs=_MODELS),
    "finish_import": Rule("cluster.import_finished", "Ended the withdrawals of an import", needs=_MODELS),
    "close_import": Rule("cluster.import_closed", "Closed an import", needs=_MODELS),
    "start_instance": Rule("cluster.instance_started", "Started an instance"),
    "publish_message": Rule("cluster.message_published", "Published a message"),
    "broadcast_signal": Rule("cluster.signal_broadcast", "Broadcast a signal"),
    "complete_job": Rule("cluster.job_completed", "Completed a job"),
    "fail_job": Rule("cluster.job_failed", "Failed a job"),
    "throw_job_error": Rule("cluster.job_error_thrown", "Threw an error from a job"),
    "trigger_event": Rule("cluster.event_triggered", "Triggered a waiting timer, message or signal"),
    "add_sample": Rule("cluster.sample_added", "Added the sample shop", needs=Permission.MODELS_WRITE),
    "remove_sample": Rule("cluster.sample_removed", "Removed the sample shop", needs=Permission.MODELS_WRITE),
    "pause_process": Rule("cluster.process_paused", "Paused a process"),
    "release_timers": Rule(
        "cluster.timers_released", "Released timers that waited for a partition", of_response=_count
    ),
    "release_backlogs": Rule(
        "cluster.backlogs_released", "Released backlogs that waited for a partition", of_response=_count
    ),
    "resume_process": Rule("cluster.process_resumed", "Resumed a process"),
    "cancel_process_instances": Rule(
        "cluster.instances_cancelled", "Cancelled the instances of a process", of_response=_count
    ),
    "upload_document": Rule("cluster.document_uploaded", "Uploaded a document"),
    "upload_task_document": Rule("cluster.document_uploaded", "Uploaded a document"),
    "delete_documents": Rule("cluster.documents_deleted", "Deleted documents", of_response=_count),
    "delete_messages": Rule("cluster.messages_deleted", "Deleted buffered messages", of_response=_count),
}
# One event with a count stands for a whole series of such operations.
SERIES_RULES = {
    "start_instance": Rule("cluster.instances_rerun", "Ran instances again"),
    "pause_process": Rule("cluster.processes_paused", "Paused processes"),
    "resume_process": Rule("cluster.processes_resumed", "Resumed processes"),
}
