"""The handlers of searches and gets, by their routes below /v2."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.queries.searches.instances import ELEMENTS, INSTANCES
from flowplane_engine.queries.searches.pages import get, search
from flowplane_engine.queries.searches.variables import VARIABLES, choose_variables

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.queries.request import ViewRequest

ROUTES: Final[dict[str, Callable[[ViewRequest], object]]] = {
    "POST /process-instances/search": partial(search, INSTANCES),
    "GET /process-instances/{key}": partial(get, INSTANCES),
    "POST /element-instances/search": partial(search, ELEMENTS),
    "GET /element-instances/{key}": partial(get, ELEMENTS),
    "POST /variables/search": lambda request: search(choose_variables(request), request),
    "GET /variables/{key}": partial(get, VARIABLES),
}
