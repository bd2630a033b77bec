"""The routes below a cluster's `view/`. Each has the same path as in the view's own interface."""

from __future__ import annotations

from typing import Any

from django.urls import URLPattern, path

from provisioning.api.view import (
    alerts,
    answers,
    controls,
    exports,
    monitor_answers,
    monitors,
    requests,
    sources,
    views,
)
from tenants.roles import Permission

_INSTANCE = "instances/{instance_key}"
_REPAIR = "repairs/{repair_id}"
_MONITOR = "monitors/{monitor_id}"


def _ask(route: str, *description: Any, name: str = "", **options: Any) -> URLPattern:
    view = views.question(route, *description, **options).as_view()
    return path(route.replace("{", "<str:").replace("}", ">"), view, name=name)


urlpatterns = [
    _ask("overview", "get_overview", "Read a cluster's figures and its first stalls", answers.OVERVIEW),
    _ask("stalls", "list_stalls", "List what is stuck", answers.STALLS),
    _ask("processes", "list_processes", "List processes", answers.PROCESSES),
    _ask("processes/{process_id}", "get_process", "Read a process", answers.PROCESS, requests.ProcessQuery),
    _ask("definitions/{definition_key}/diagram", "get_diagram", "Read a version's diagram", answers.DIAGRAM),
    _ask("instances", "list_instances", "Search instances", answers.INSTANCES, requests.InstanceQuery),
    _ask(_INSTANCE, "get_instance", "Read an instance", answers.INSTANCE),
    _ask(f"{_INSTANCE}/timeline", "list_timeline", "List an instance's elements", answers.TIMELINE, requests.ListQuery),
    _ask(
        f"{_INSTANCE}/variables",
        "list_variables",
        "List an instance's variables",
        answers.VARIABLES,
        requests.ListQuery,
        needs=Permission.VARIABLES_READ,
    ),
    _ask("incidents", "list_incidents", "List open incidents", answers.INCIDENTS, requests.FailureQuery),
    _ask("jobs", "list_jobs", "List open jobs", answers.JOBS, requests.JobQuery),
    _ask("job-types", "list_job_types", "List job types and their workers", answers.JOB_TYPES),
    _ask("timers", "list_timers", "List timers", answers.TIMERS, requests.PlaceQuery),
    _ask(
        "subscriptions", "list_subscriptions", "List subscriptions", answers.SUBSCRIPTIONS, requests.SubscriptionQuery
    ),
    _ask("messages", "list_messages", "List published messages", answers.MESSAGES, requests.MessageQuery),
    path("repairs", views.RepairsView.as_view()),
    _ask(_REPAIR, "get_repair", "Read a repair's progress", answers.REPAIR, name="view-repair"),
    _ask(f"{_REPAIR}/instances", "list_outcomes", "List a repair's instances", answers.OUTCOMES, requests.OutcomeQuery),
    path("repairs/<str:repair_id>/stop", views.StopRepairView.as_view()),
    path("limits", controls.LimitsView.as_view()),
    path("processes/<str:process_id>/pause", controls.PauseProcessView.as_view()),
    path("processes/<str:process_id>/resume", controls.ResumeProcessView.as_view()),
    path("processes/<str:process_id>/cancellation", controls.CancellationView.as_view()),
    path("messages/deletion", controls.MessageDeletionView.as_view()),
    path("rebuild", views.RebuildView.as_view()),
    _ask("alerts", "list_alerts", "List alerts, the newest first", answers.ALERTS, alerts.AlertQuery),
    path("alert-mails", alerts.AlertMailsView.as_view()),
    path("webhooks", alerts.WebhooksView.as_view()),
    path("webhooks/<str:webhook_id>", alerts.WebhookView.as_view()),
    path("webhooks/<str:webhook_id>/test", alerts.WebhookTestView.as_view()),
    _ask("deliveries", "list_deliveries", "List the deliveries to webhooks", answers.DELIVERIES, alerts.DeliveryQuery),
    _ask("deliveries/{delivery_id}", "get_delivery", "Read a delivery with its message", answers.DELIVERY_WITH_BODY),
    path("deliveries/<str:delivery_id>/replay", alerts.ReplayView.as_view()),
    _ask(
        "events",
        "list_events",
        "List outside events, the newest first",
        monitor_answers.EVENTS,
        monitors.EventQuery,
        needs=Permission.VARIABLES_READ,
    ),
    _ask("event-types", "list_event_types", "List the types of outside events", monitor_answers.EVENT_TYPES),
    path("monitors", monitors.MonitorsView.as_view()),
    path("monitors/<str:monitor_id>", monitors.MonitorView.as_view()),
    _ask(f"{_MONITOR}/graph", "get_monitor_graph", "Read a monitor's process", monitor_answers.GRAPH),
    _ask(
        f"{_MONITOR}/variants",
        "list_variants",
        "List a monitor's variants",
        monitor_answers.VARIANTS,
        requests.ListQuery,
    ),
    _ask(
        f"{_MONITOR}/cases",
        "list_cases",
        "Search a monitor's cases",
        monitor_answers.CASES,
        monitors.CaseQuery,
        needs=Permission.VARIABLES_READ,
    ),
    _ask(
        f"{_MONITOR}/steps",
        "list_steps",
        "List a case's steps",
        monitor_answers.STEPS,
        monitors.StepQuery,
        needs=Permission.VARIABLES_READ,
    ),
    path("monitors/<str:monitor_id>/model", monitors.ModelView.as_view()),
    _ask(f"{_MONITOR}/comparison", "get_comparison", "Compare a monitor with its model", monitor_answers.COMPARISON),
    path("sources", sources.SourcesView.as_view()),
    path("sources/<str:source_id>", sources.SourceView.as_view()),
    path("exports", exports.ExportsView.as_view()),
    path("exports/<str:export_id>", exports.ExportView.as_view()),
]
