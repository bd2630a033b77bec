"""Lists, creates and deletes exports."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.contract.requests import Input, Refused, Scope
from flowplane_engine.exports.kinds import KINDS
from flowplane_engine.queries.request import not_found, writing
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.exports.export import Export
    from flowplane_engine.exports.exporter import Exporter
    from flowplane_engine.queries.request import Routes, ViewRequest


def _describe(exporter: Exporter) -> Json:
    export = exporter.export
    return {
        "id": export.id,
        "kind": export.kind,
        **export.describe(),
        "includes_variables": export.includes_variables,
        "created_at": to_datetime(export.created_at),
        **exporter.describe(),
    }


def _list_exports(request: ViewRequest) -> Json:
    request.read_query(Input)
    items = [_describe(exporter) for exporter in request.view.exports.exporters.values()]
    return {"items": items, "total": len(items)}


def _read_export(request: ViewRequest) -> Export:
    members = request.read_body(dict[str, Any])
    if (kind := KINDS.get(str(members.get("kind")))) is None:
        raise Refused(f"The body is not valid: `kind` must be one of {', '.join(KINDS)}.")
    known = {"kind", *kind.__struct_fields__} - {*kind.own_fields}
    if unknown := sorted(members.keys() - known):
        raise Refused(f"The body is not valid: this kind of export has no field `{unknown[0][:100]}`.")
    try:
        export = msgspec.convert(members | {"created_at": request.view.follower.progress.now}, kind, strict=False)
        return export.clean(request.view.settings.networks)
    except msgspec.ValidationError as error:
        raise Refused(f"The body is not valid: {str(error).replace('$.', '')}.") from None
    except ValueError as error:
        raise Refused(str(error)) from None


def _create_export(request: ViewRequest) -> Json:
    # Whoever names the destination can read there.
    request.require(Scope.READ)
    export, exports = _read_export(request), request.view.exports
    if export.includes_variables:
        request.require(Scope.READ_VARIABLES)
    if sum(it.kind == export.kind for it in exports.list_all()) >= export.max_count:
        has, which = ("an export", "it") if export.max_count == 1 else (f"{export.max_count} exports", "one")
        detail = f"This cluster has {has} of the kind {export.kind} already. Remove {which} first."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    if any(map(export.repeats, exports.list_all())):
        detail = "This cluster has the same export already. A second one would send everything twice."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    with writing("exports"):
        exports.add(export)
    return _describe(exports.exporters[export.id]) | export.reveal()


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
