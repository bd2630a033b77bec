"""The routes below /v2 that a node passes on to the view (`RestRequest.ask_view`)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.contract.cancellations import REPORT_ROUTE
from flowplane_engine.erasure import routes as erasures
from flowplane_engine.queries.interventions import record_cancellation
from flowplane_engine.queries.searches import decisions, user_tasks
from flowplane_engine.queries.searches import routes as searches
from flowplane_engine.repairs import batches

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.queries.request import FeatureRequest
    from flowplane_engine.view.app import View

# A handler returns what is to be sent as JSON, or None for no content. It may raise `Refused`.
REST_ROUTES: Final[dict[str, Callable[[FeatureRequest[View]], object]]] = {
    **searches.ROUTES,
    **user_tasks.ROUTES,
    **decisions.ROUTES,
    **batches.ROUTES,
    **erasures.REST_ROUTES,
    REPORT_ROUTE: record_cancellation,
}
