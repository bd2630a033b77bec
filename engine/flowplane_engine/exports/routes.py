"""Lists, creates and deletes exports."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, cast

import msgspec

from flowplane_engine.connectors.registry import EXPORTS
from flowplane_engine.contract.requests import Refused, Scope
from flowplane_engine.contract.routes import Router, Since
from flowplane_engine.exports import schemas
from flowplane_engine.queries.request import FeatureRequest, ReadSide, not_found, writing
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.connectors.base.export import Export
    from flowplane_engine.exports.exporter import Exporter
    from flowplane_engine.exports.exports import Exports


class _View(ReadSide, Protocol):
    exports: Exports


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.5.0", "has no exports"))


def _describe(exporter: Exporter) -> schemas.Export:
    export = exporter.export
    described = {
        "id": export.id,
        "kind": export.kind,
        "destination": export.describe_destination(),
        **export.describe_options(),
        "includes_variables": export.includes_variables,
        "created_at": to_datetime(export.created_at),
        **exporter.describe(),
    }
    return cast("schemas.Export", described)


@route("GET", "exports")
def list_exports(request: _Request) -> schemas.Exports:
    """List exports with their state and lag."""
    items = [_describe(exporter) for exporter in request.view.exports.exporters.values()]
    return {"items": items, "total": len(items)}


def _read_export(request: _Request) -> Export:
    members = request.read_body(dict[str, Any])
    if (kind := EXPORTS.get(str(members.get("kind")))) is None:
        raise Refused(f"The body is not valid: `kind` must be one of {', '.join(EXPORTS)}.")
    known = {"kind", *kind.list_request_fields()}
    if unknown := sorted(members.keys() - known):
        raise Refused(f"The body is not valid: this kind of export has no field `{unknown[0][:100]}`.")
    try:
        export = msgspec.convert(members | {"created_at": request.view.follower.progress.now}, kind, strict=False)
        return export.clean(request.view.settings.networks)
    except msgspec.ValidationError as error:
        raise Refused(f"The body is not valid: {str(error).replace('$.', '')}.") from None
    except ValueError as error:
        raise Refused(str(error)) from None


# Whoever names the destination can read there.
@route("POST", "exports", needs=Scope.READ, own_body=EXPORTS, proxy_status=HTTPStatus.CREATED)
def create_export(request: _Request) -> schemas.CreatedExport:
    """Export to a search server, a Kafka topic, a webhook or a collector of traces.

    Only this response has a webhook's `secret`.
    """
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
    return cast("schemas.CreatedExport", {**_describe(exports.exporters[export.id]), **export.reveal()})


@route("DELETE", "exports/{export_id}")
def delete_export(request: _Request) -> None:
    """Remove an export.

    The destination keeps what it has.
    """
    if request.name not in request.view.exports.exporters:
        raise not_found(f"The view has no export {request.name[:100]!r}.")
    with writing("exports"):
        request.view.exports.delete(request.name)
