"""The handlers of searches and gets, by their routes below /v2."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.queries.searches import paths
from flowplane_engine.view.queries.searches.definitions import DEFINITIONS, search_definitions
from flowplane_engine.view.queries.searches.incidents import INCIDENTS, search_in_element, search_in_instance
from flowplane_engine.view.queries.searches.instances import ELEMENTS, INSTANCES
from flowplane_engine.view.queries.searches.jobs import JOBS
from flowplane_engine.view.queries.searches.pages import get, search
from flowplane_engine.view.queries.searches.subscriptions import CORRELATIONS, SUBSCRIPTIONS
from flowplane_engine.view.queries.searches.variables import VARIABLES, choose_variables
from flowplane_engine.view.queries.searches.wait_states import WAIT_STATES

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.view.queries.request import ViewRequest

ROUTES: Final[dict[str, Callable[[ViewRequest], object]]] = {
    "POST /process-instances/search": partial(search, INSTANCES),
    "GET /process-instances/{key}": partial(get, INSTANCES),
    "POST /element-instances/search": partial(search, ELEMENTS),
    "POST /element-instances/wait-states/search": partial(search, WAIT_STATES),
    "GET /element-instances/{key}": partial(get, ELEMENTS),
    "GET /process-instances/{key}/sequence-flows": paths.list_flows,
    "GET /process-instances/{key}/call-hierarchy": paths.list_callers,
    "GET /process-instances/{key}/statistics/element-instances": paths.count_in_instance,
    "POST /process-instances/{key}/incidents/search": search_in_instance,
    "POST /element-instances/{key}/incidents/search": search_in_element,
    "POST /incidents/search": partial(search, INCIDENTS),
    "GET /incidents/{key}": partial(get, INCIDENTS),
    "POST /process-definitions/search": search_definitions,
    "GET /process-definitions/{key}": partial(get, DEFINITIONS),
    "POST /process-definitions/{key}/statistics/element-instances": paths.count_in_definition,
    "POST /jobs/search": partial(search, JOBS),
    "POST /message-subscriptions/search": partial(search, SUBSCRIPTIONS),
    "POST /correlated-message-subscriptions/search": partial(search, CORRELATIONS),
    "POST /variables/search": lambda request: search(choose_variables(request), request),
    "GET /variables/{key}": partial(get, VARIABLES),
}
