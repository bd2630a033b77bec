"""All routes below /engine-rest that the view serves."""

from typing import Final

from flowplane_engine.view.queries.camunda7 import (
    activity_tree,
    definitions,
    external_task_log,
    external_tasks,
    ids,
    incidents,
    instances,
    past_incidents,
    past_tasks,
    subscriptions,
    tasks,
    unsupported,
    variables,
)

ROUTERS: Final = (
    definitions.route,
    unsupported.route,
    instances.route,
    variables.route,
    external_tasks.route,
    tasks.route,
    ids.route,
    incidents.route,
    subscriptions.route,
    activity_tree.route,
    external_task_log.route,
    past_incidents.route,
    past_tasks.route,
)
