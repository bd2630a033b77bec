"""The routes below /v2 that a node passes on to the view (`RestRequest.ask_view`)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.cancellations import REPORT_ROUTE
from flowplane_engine.view.actions.erasure import routes as erasures
from flowplane_engine.view.actions.repairs import batches
from flowplane_engine.view.queries.interventions import record_cancellation
from flowplane_engine.view.queries.searches import decisions, user_tasks
from flowplane_engine.view.queries.searches import routes as searches

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.view.app import View
    from flowplane_engine.view.queries.request import FeatureRequest

# A handler returns what is to be sent as JSON, or None for no content. It may raise `Refused`.
REST_ROUTES: Final[dict[str, Callable[[FeatureRequest[View]], object]]] = {
    **searches.ROUTES,
    **user_tasks.ROUTES,
    **decisions.ROUTES,
    **batches.ROUTES,
    **erasures.REST_ROUTES,
    REPORT_ROUTE: record_cancellation,
}
