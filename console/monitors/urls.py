"""The addresses of the monitors' pages, below a cluster's `view/`."""

from __future__ import annotations

from django.urls import path

from console.monitors import cases, changes, comparison, events, overview

_VIEW = "clusters/<uuid:cluster_id>/view"
_MONITOR = f"{_VIEW}/monitors/<slug:monitor_id>"

urlpatterns = [
    path(f"{_VIEW}/events", events.received_events, name="view_received_events"),
    path(f"{_VIEW}/monitors", overview.monitor_list, name="view_monitors"),
    # A monitor's id may be "new".
    path(f"{_VIEW}/new-monitor", changes.monitor_form, name="view_monitor_new"),
    path(_MONITOR, overview.graph, name="view_monitor"),
    path(f"{_MONITOR}/change", changes.monitor_form, name="view_monitor_change"),
    path(f"{_MONITOR}/delete", changes.monitor_delete, name="view_monitor_delete"),
    path(f"{_MONITOR}/variants", overview.variants, name="view_monitor_variants"),
    path(f"{_MONITOR}/cases", cases.case_list, name="view_monitor_cases"),
    path(f"{_MONITOR}/case", cases.case, name="view_monitor_case"),
    path(f"{_MONITOR}/comparison", comparison.comparison, name="view_monitor_comparison"),
    path(f"{_MONITOR}/model", comparison.model_upload, name="view_monitor_model"),
    path(f"{_MONITOR}/model/delete", comparison.model_delete, name="view_monitor_model_delete"),
]
