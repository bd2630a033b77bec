"""Says which requests a view answers while its tables may have erased data, as after a restore."""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

from flowplane_engine.protocol.messages import ClientRequest, Response

# These show no instance. People need them to free the disk or to withdraw access, and cells to finish an erasure.
_OPEN_PATHS: Final = frozenset(
    {"connectors", "erasures", "exports", "rebuild", "retention", "secrets", "sender-keys", "sources", "webhooks"}
)
_OPEN_CELL_ROUTES: Final = ("POST /cleanings", "POST /shared-settings")
_WITHHELD: Final = (
    "The history shows nothing until it has removed erased data, which a restore may have brought back. "
    "Exports and alerts wait too. Other instances go on. "
    "If this lasts, give the cluster more disk space, or shorten its retention."
)


def withhold(request: ClientRequest) -> Response | None:
    """Return the refusal of a request that could show erased data."""
    if request.rest_route:
        is_open = request.rest_route.startswith(_OPEN_CELL_ROUTES)
    else:
        is_open = request.path.partition("/")[0] in _OPEN_PATHS
    return None if is_open else Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=_WITHHELD, title="UNAVAILABLE")
