"""All routes that the view serves."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.table import RouteTable
from flowplane_engine.view.actions import file_variables
from flowplane_engine.view.actions.erasure import drafting as erasure_drafting
from flowplane_engine.view.actions.erasure import routes as erasure
from flowplane_engine.view.actions.manual import events as sent_events
from flowplane_engine.view.actions.manual import process_tools, releases, starts
from flowplane_engine.view.actions.manual import steps as waiting_steps
from flowplane_engine.view.actions.manual.sample import orders as sample_orders
from flowplane_engine.view.actions.manual.sample import routes as sample
from flowplane_engine.view.actions.repairs import batches, dry_runs, selection
from flowplane_engine.view.actions.repairs import routes as repairs
from flowplane_engine.view.alerts import routes as alerts
from flowplane_engine.view.change_log import routes as change_log
from flowplane_engine.view.connectors import routes as connectors
from flowplane_engine.view.connectors.agent import routes as conversations
from flowplane_engine.view.drafts import routes as drafts
from flowplane_engine.view.events import routes as events
from flowplane_engine.view.exports import routes as exports
from flowplane_engine.view.monitors import case_routes, comparison_routes, key_routes
from flowplane_engine.view.monitors import cell_routes as monitor_cells
from flowplane_engine.view.monitors import routes as monitors
from flowplane_engine.view.performance import routes as performance
from flowplane_engine.view.playing import routes as playing
from flowplane_engine.view.queries import (
    attachments,
    diagram,
    instance,
    instances,
    interventions,
    overview,
    processes,
    resources,
    saved_views,
    stall_list,
    variable_names,
    waits,
)
from flowplane_engine.view.queries.camunda7 import routes as camunda7
from flowplane_engine.view.queries.decisions import results as decision_results
from flowplane_engine.view.queries.decisions import versions as decision_versions
from flowplane_engine.view.queries.searches import decisions as decision_searches
from flowplane_engine.view.queries.searches import definitions as definition_searches
from flowplane_engine.view.queries.searches import incidents as incident_searches
from flowplane_engine.view.queries.searches import instances as instance_searches
from flowplane_engine.view.queries.searches import jobs as job_searches
from flowplane_engine.view.queries.searches import paths as path_searches
from flowplane_engine.view.queries.searches import subscription_counts
from flowplane_engine.view.queries.searches import subscriptions as subscription_searches
from flowplane_engine.view.queries.searches import user_tasks as user_task_searches
from flowplane_engine.view.queries.searches import variables as variable_searches
from flowplane_engine.view.queries.searches import wait_states as wait_state_searches
from flowplane_engine.view.queries.step_details import routes as step_details
from flowplane_engine.view.sender_keys import routes as sender_keys
from flowplane_engine.view.shared_settings import routes as shared_settings
from flowplane_engine.view.sources import routes as sources
from flowplane_engine.view.tasks import bulk_changes as task_bulk_changes
from flowplane_engine.view.tasks import camunda7_comments
from flowplane_engine.view.tasks import changes as task_changes
from flowplane_engine.view.tasks import comments as task_comments
from flowplane_engine.view.tasks import counters as task_counters
from flowplane_engine.view.tasks import drafts as task_drafts
from flowplane_engine.view.tasks import forms as task_forms
from flowplane_engine.view.tasks import lists as task_lists
from flowplane_engine.view.tasks import options as task_options

if TYPE_CHECKING:
    from flowplane_engine.protocol.routes.declaration import Router
    from flowplane_engine.view.app import View
    from flowplane_engine.view.queries.request import FeatureRequest

_ROUTERS: Final[list[Router[FeatureRequest[View]]]] = [
    stall_list.route,
    stall_list.cell_route,
    overview.route,
    processes.route,
    processes.cell_route,
    performance.route,
    diagram.route,
    resources.route,
    decision_versions.route,
    decision_results.route,
    instances.route,
    instance.route,
    step_details.route,
    conversations.route,
    variable_names.route,
    key_routes.route,
    waits.route,
    task_lists.route,
    task_options.route,
    task_counters.route,
    task_changes.route,
    task_bulk_changes.route,
    task_comments.route,
    task_drafts.route,
    task_forms.route,
    saved_views.route,
    attachments.route,
    attachments.cell_route,
    file_variables.cell_route,
    events.route,
    repairs.route,
    selection.route,
    dry_runs.route,
    starts.route,
    process_tools.route,
    sent_events.route,
    waiting_steps.route,
    releases.route,
    sample.route,
    sample_orders.route,
    alerts.route,
    exports.route,
    monitors.route,
    monitor_cells.route,
    case_routes.route,
    comparison_routes.route,
    sources.route,
    sender_keys.route,
    drafts.route,
    playing.route,
    change_log.route,
    connectors.route,
    erasure.route,
    erasure.rest_route,
    erasure_drafting.cell_route,
    connectors.cell_route,
    shared_settings.route,
    batches.route,
    interventions.route,
    instance_searches.route,
    wait_state_searches.route,
    path_searches.route,
    incident_searches.route,
    definition_searches.route,
    job_searches.route,
    subscription_searches.route,
    subscription_counts.route,
    variable_searches.route,
    user_task_searches.route,
    decision_searches.route,
    *camunda7.ROUTERS,
    camunda7_comments.route,
    camunda7_comments.change_route,
]
ROUTES: Final = [route for router in _ROUTERS for route in router.routes]
VIEW_TABLE: Final = RouteTable(Dialect.VIEW, ROUTES)
# The node has matched a request below /v2 or /engine-rest already, and sends the name of its route.
REST_ROUTES: Final = {route.name: route for route in ROUTES if route.dialect in (Dialect.REST, Dialect.CAMUNDA7)}
