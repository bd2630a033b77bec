"""Reads what the cells have answered to one request, and decides whether that is enough for an answer."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.types import Freshness
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.node_client.cells import read_content
from flowplane_engine.view.queries.gaps import with_missing_cells

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import Response


class _Dated(msgspec.Struct):
    view: Freshness


class CellParts:
    """The parts of one answer. A cell that says "not found" has no part, but is not missing."""

    def __init__(self, responses: dict[int, Response], *, is_strict: bool) -> None:
        """Raises `Refused` if a cell refuses the request, or if the answer needs one that is missing."""
        self.missing: list[int] = []
        self._contents: list[bytes] = []
        for cell, response in sorted(responses.items()):
            if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR and response.status != HTTPStatus.NOT_IMPLEMENTED:
                self.missing.append(cell)
            elif response.status != HTTPStatus.NOT_FOUND:
                self._contents.append(read_content(response))
        if not self._contents or (self.missing and is_strict):
            # What the others have not found may be in the missing cell.
            failure = responses[min(self.missing or responses)]
            raise Refused(failure.detail, HTTPStatus(failure.status), failure.title)

    def decode(self, kind: Any) -> list[Any]:
        """Return the parts in the order of their cells. One without content is None."""
        return [msgspec.json.decode(content, type=kind) if content else None for content in self._contents]

    def describe_freshness(self) -> Freshness:
        """Return that of the oldest part, with the gaps of all. Only parts below /view/v1 have one."""
        views: list[Freshness] = [part.view for part in self.decode(_Dated)]
        oldest = max(views, key=lambda it: (it["age_ms"] is None, it["age_ms"]))
        states = [it["state"] for it in (oldest, *views) if it["state"] != ViewState.CURRENT]
        freshness: Freshness = {**oldest, "state": states[0] if states else ViewState.CURRENT}
        gaps = {tuple(gap.values()): gap for view in views for gap in view.get("gaps", ())}
        if gaps:
            freshness["gaps"] = sorted(gaps.values(), key=lambda it: (it["since_at"] is not None, it["since_at"]))
        return with_missing_cells(freshness, self.missing)


def name_missing_cells(response: Response, cells: list[int]) -> Response:
    """Return a response below /view/v1 that says which cells its handler has asked in vain."""
    if not cells or response.status != HTTPStatus.OK:
        return response
    result = msgspec.json.decode(response.body)
    result["view"] = with_missing_cells(result["view"], cells)
    return msgspec.structs.replace(response, body=msgspec.json.encode(result))
