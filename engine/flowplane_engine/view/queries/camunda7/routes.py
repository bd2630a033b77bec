"""All routes below /engine-rest that the view serves."""

from typing import Final

from flowplane_engine.view.queries.camunda7 import (
    definitions,
    external_tasks,
    ids,
    incidents,
    instances,
    subscriptions,
    tasks,
    variables,
)

ROUTERS: Final = (
    definitions.route,
    instances.route,
    variables.route,
    external_tasks.route,
    tasks.route,
    ids.route,
    incidents.route,
    subscriptions.route,
)
