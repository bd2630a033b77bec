"""The addresses of the view's pages. All lie below one prefix, because the logs leave out what follows it."""

from __future__ import annotations

from django.urls import path

from console.views import finder
from console.workflows import alerts, controls, decoder, erasures, exports, instances, lists, overview, repairs, sources

_VIEW = "clusters/<uuid:cluster_id>/view"

urlpatterns = [
    path(f"{_VIEW}/find", finder.find_in_cluster, name="view_find"),
    path(f"{_VIEW}/matches", finder.find_in_view, name="view_matches"),
    path(f"{_VIEW}/overview", overview.overview, name="view_overview"),
    path(f"{_VIEW}/attention", overview.attention, name="view_attention"),
    path(f"{_VIEW}/alerts", alerts.alert_list, name="view_alerts"),
    path(f"{_VIEW}/alerts/mails", alerts.mails, name="view_alert_mails"),
    path(f"{_VIEW}/alerts/webhooks/new", alerts.webhook_new, name="view_webhook_new"),
    path(f"{_VIEW}/alerts/webhooks/<slug:webhook_id>/test", alerts.webhook_test, name="view_webhook_test"),
    path(f"{_VIEW}/alerts/webhooks/<slug:webhook_id>/edit", alerts.webhook_edit, name="view_webhook_edit"),
    path(f"{_VIEW}/alerts/webhooks/<slug:webhook_id>/pause", alerts.webhook_pause, name="view_webhook_pause"),
    path(f"{_VIEW}/alerts/webhooks/<slug:webhook_id>/rotate", alerts.webhook_rotate, name="view_webhook_rotate"),
    path(f"{_VIEW}/alerts/webhooks/<slug:webhook_id>/delete", alerts.webhook_delete, name="view_webhook_delete"),
    path(f"{_VIEW}/alerts/deliveries/<int:delivery_id>/replay", alerts.replay, name="view_delivery_replay"),
    path(f"{_VIEW}/sources", sources.source_list, name="view_sources"),
    path(f"{_VIEW}/sources/new", sources.source_new, name="view_source_new"),
    path(f"{_VIEW}/sources/<slug:source_id>/edit", sources.source_edit, name="view_source_edit"),
    path(f"{_VIEW}/sources/<slug:source_id>/pause", sources.source_pause, name="view_source_pause"),
    path(f"{_VIEW}/sources/<slug:source_id>/delete", sources.source_delete, name="view_source_delete"),
    path(f"{_VIEW}/download", exports.download_all, name="view_download"),
    path(f"{_VIEW}/exports", exports.export_list, name="view_exports"),
    path(f"{_VIEW}/exports/new", exports.export_new, name="view_export_new"),
    path(f"{_VIEW}/exports/<slug:export_id>/edit", exports.export_edit, name="view_export_edit"),
    path(f"{_VIEW}/exports/<slug:export_id>/pause", exports.export_pause, name="view_export_pause"),
    path(f"{_VIEW}/exports/<slug:export_id>/rotate", exports.export_rotate, name="view_export_rotate"),
    path(f"{_VIEW}/exports/<slug:export_id>/delete", exports.export_delete, name="view_export_delete"),
    path(f"{_VIEW}/limits", controls.limits, name="view_limits"),
    path(f"{_VIEW}/limits/change", controls.limits_change, name="view_limits_change"),
    path(f"{_VIEW}/retention", erasures.retention, name="view_retention"),
    path(f"{_VIEW}/retention/change", erasures.retention_change, name="view_retention_change"),
    path(f"{_VIEW}/erasures/new", erasures.erasure_new, name="view_erasure_new"),
    path(f"{_VIEW}/erasures/<slug:erasure_id>", erasures.erasure, name="view_erasure"),
    path(f"{_VIEW}/pause-process", controls.pause, {"is_paused": True}, name="view_pause"),
    path(f"{_VIEW}/resume-process", controls.pause, {"is_paused": False}, name="view_resume"),
    path(f"{_VIEW}/cancel-instances", controls.remove, {"noun": "instance"}, name="view_cancel_instances"),
    path(f"{_VIEW}/delete-messages", controls.remove, {"noun": "message"}, name="view_delete_messages"),
    path(f"{_VIEW}/processes", overview.process_list, name="view_processes"),
    path(f"{_VIEW}/processes/<path:process_id>", instances.process, name="view_process"),
    path(f"{_VIEW}/instances", instances.instance_list, name="view_instances"),
    path(f"{_VIEW}/instances/<int:key>", instances.instance, name="view_instance"),
    path(f"{_VIEW}/decoder", decoder.decoder, name="view_decoder"),
    path(f"{_VIEW}/jobs", lists.jobs, name="view_jobs"),
    path(f"{_VIEW}/timers", lists.timers, name="view_timers"),
    path(f"{_VIEW}/subscriptions", lists.subscriptions, name="view_subscriptions"),
    path(f"{_VIEW}/messages", lists.messages, name="view_messages"),
    path(f"{_VIEW}/repairs", repairs.repair_list, name="view_repairs"),
    path(f"{_VIEW}/repairs/<int:key>", repairs.repair, name="view_repair"),
    path(f"{_VIEW}/repairs/<int:key>/stop", repairs.repair_stop, name="view_repair_stop"),
    path(f"{_VIEW}/repairs/new/<slug:action>", repairs.repair_new, name="view_repair_new"),
]
