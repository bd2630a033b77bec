"""All routes that the view serves."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.actions.erasure import routes as erasure
from flowplane_engine.view.actions.manual import events as sent_events
from flowplane_engine.view.actions.manual import starts
from flowplane_engine.view.actions.manual import steps as waiting_steps
from flowplane_engine.view.actions.manual.sample import routes as sample
from flowplane_engine.view.actions.repairs import routes as repairs
from flowplane_engine.view.alerts import routes as alerts
from flowplane_engine.view.connectors import routes as http_connectors
from flowplane_engine.view.drafts import routes as drafts
from flowplane_engine.view.events import routes as events
from flowplane_engine.view.exports import routes as exports
from flowplane_engine.view.monitors import case_routes, comparison_routes, key_routes
from flowplane_engine.view.monitors import routes as monitors
from flowplane_engine.view.queries import (
    attachments,
    diagram,
    instance,
    instances,
    overview,
    processes,
    resources,
    task_commands,
    task_forms,
    tasks,
    variable_names,
    waits,
)
from flowplane_engine.view.queries.decisions import results as decision_results
from flowplane_engine.view.queries.decisions import versions as decision_versions
from flowplane_engine.view.queries.step_details import routes as story
from flowplane_engine.view.sender_keys import routes as senders
from flowplane_engine.view.sources import routes as sources

if TYPE_CHECKING:
    from flowplane_engine.protocol.routes.declaration import Router
    from flowplane_engine.view.app import View
    from flowplane_engine.view.queries.request import FeatureRequest

_ROUTERS: Final[list[Router[FeatureRequest[View]]]] = [
    overview.route,
    processes.route,
    diagram.route,
    resources.route,
    decision_versions.route,
    decision_results.route,
    instances.route,
    instance.route,
    story.route,
    variable_names.route,
    key_routes.route,
    waits.route,
    tasks.route,
    task_commands.route,
    task_forms.route,
    attachments.route,
    events.route,
    repairs.route,
    starts.route,
    sent_events.route,
    waiting_steps.route,
    sample.route,
    alerts.route,
    exports.route,
    monitors.route,
    case_routes.route,
    comparison_routes.route,
    sources.route,
    senders.route,
    drafts.route,
    http_connectors.route,
    erasure.route,
]
ROUTES: Final = [route for router in _ROUTERS for route in router.routes]
