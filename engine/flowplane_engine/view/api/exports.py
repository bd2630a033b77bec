"""Lists, creates and deletes exports."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Literal

from flowplane_engine.view.api.request import Input, Refused, Scope, not_found, writing
from flowplane_engine.view.exports.exports import Export
from flowplane_engine.view.exports.search.settings import SearchSettings
from flowplane_engine.view.outbound.addresses import check_url
from flowplane_engine.view.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.view.api.request import Json, Routes, ViewRequest
    from flowplane_engine.view.exports.exporter import Exporter


class _NewExport(Input, kw_only=True):
    kind: Literal["search"]
    destination: SearchSettings
    includes_variables: bool = False


def _describe(exporter: Exporter) -> Json:
    export = exporter.export
    return {
        "id": export.id,
        "kind": export.kind,
        "destination": export.destination.describe(),
        "includes_variables": export.includes_variables,
        "created_at": to_datetime(export.created_at),
        **exporter.describe(),
    }


def _list_exports(request: ViewRequest) -> Json:
    request.read_query(Input)
    items = [_describe(exporter) for exporter in request.view.exports.exporters.values()]
    return {"items": items, "total": len(items)}


def _create_export(request: ViewRequest) -> Json:
    body, view = request.read_body(_NewExport), request.view
    # Whoever names the destination can read there.
    request.require(Scope.READ)
    if body.includes_variables:
        request.require(Scope.READ_VARIABLES)
    try:
        destination = body.destination.clean()
        check_url(destination.url, view.settings.networks)
    except ValueError as error:
        raise Refused(str(error)) from None
    if view.exports.exporters:
        raise Refused("This cluster has an export already. Remove it first.", HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    export = Export(
        kind=body.kind,
        destination=destination,
        includes_variables=body.includes_variables,
        created_at=view.follower.progress.now,
    )
    with writing("exports"):
        view.exports.add(export)
    return _describe(view.exports.exporters[export.id])


def _delete_export(request: ViewRequest) -> Json:
    request.read_body(Input)
    if request.name not in request.view.exports.exporters:
        raise not_found(f"The view has no export {request.name[:100]!r}.")
    with writing("exports"):
        request.view.exports.delete(request.name)
    return {}


ROUTES: Final[Routes] = {
    "GET exports": _list_exports,
    "POST exports": _create_export,
    "DELETE exports/{}": _delete_export,
}
