"""All routes that the view serves."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.alerts import routes as alerts
from flowplane_engine.drafts import routes as drafts
from flowplane_engine.erasure import routes as erasure
from flowplane_engine.events import routes as events
from flowplane_engine.exports import routes as exports
from flowplane_engine.http_connectors import routes as http_connectors
from flowplane_engine.monitors import case_routes, comparison_routes, key_routes
from flowplane_engine.monitors import routes as monitors
from flowplane_engine.queries import (
    attachments,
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
from flowplane_engine.queries.decisions import results as decision_results
from flowplane_engine.queries.decisions import versions as decision_versions
from flowplane_engine.queries.diagram import routes as diagram
from flowplane_engine.queries.story import routes as story
from flowplane_engine.repairs import routes as repairs
from flowplane_engine.running import events as sent_events
from flowplane_engine.running import starts
from flowplane_engine.running import steps as waiting_steps
from flowplane_engine.running.sample import routes as sample
from flowplane_engine.senders import routes as senders
from flowplane_engine.sources import routes as sources

if TYPE_CHECKING:
    from flowplane_engine.contract.routes import Router
    from flowplane_engine.queries.request import FeatureRequest
    from flowplane_engine.view.app import View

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
