"""Lists, creates, changes and deletes exports."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, cast

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import (
    FIRST_CHANGES,
    refuse_changes,
)
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import Json
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.destinations.registry import EXPORTS
from flowplane_engine.view.exports import schemas
from flowplane_engine.view.exports.progress import merge_exports
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing
from flowplane_shared.addresses import warn_of_host

if TYPE_CHECKING:
    from flowplane_engine.view.destinations.base.export import Export
    from flowplane_engine.view.exports.exporter import Exporter
    from flowplane_engine.view.exports.exports import Exports


class _View(ReadSide, Protocol):
    exports: Exports


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.5.0", "has no exports"), spread=Spread.FIRST_CELL)


def _describe(request: _Request, exporter: Exporter) -> schemas.Export:
    export = exporter.export
    described = {
        "id": export.id,
        "kind": export.kind,
        "destination": export.describe_destination(),
        **export.describe_options(),
        "includes_variables": export.includes_variables,
        "created_at": to_datetime(export.created_at),
        "is_paused": export.is_paused,
        "etag": export.etag,
        "changed_by": export.changed_by,
        **exporter.describe(request.view.exports.withheld_since),
    }
    return cast("schemas.Export", described)


def _merge_lists(request: _Request, parts: list[Json]) -> Json:
    items = merge_exports(parts, len(request.view.cells.all))
    return {"items": items, "total": len(items)}


def _merge_export(request: _Request, parts: list[Json]) -> Json:
    for export in merge_exports(parts, len(request.view.cells.all)):
        if export["id"] == request.name:
            return export
    raise _refuse_unknown(request)


@route("GET", "exports", merge=_merge_lists)
def list_exports(request: _Request) -> schemas.Exports:
    """List exports with their state and lag."""
    items = [_describe(request, exporter) for exporter in request.view.exports.exporters.values()]
    return {"items": items, "total": len(items)}


def _read_export(request: _Request) -> Export:
    members = request.read_body(dict[str, Any])
    if (kind := EXPORTS.get(str(members.get("kind")))) is None:
        raise Refused(f"The body is not valid: `kind` must be one of {', '.join(EXPORTS)}.")
    known = {"kind", *kind.list_request_fields()}
    if unknown := sorted(members.keys() - known):
        raise Refused(f"The body is not valid: this kind of export has no field `{unknown[0][:100]}`.")
    with refusing_invalid():
        export = msgspec.convert(members | {"created_at": request.view.follower.progress.now}, kind, strict=False)
        return export.clean(request.view.settings.networks)


async def _probe(view: _View, export_id: str) -> str:
    return await view.exports.probe(export_id)


# Whoever names the destination can read there.
@route(
    "POST",
    "exports",
    needs=Scope.READ,
    own_body=EXPORTS,
    proxy_status=HTTPStatus.CREATED,
    probe=_probe,
    changes_all_cells=True,
    reveals_secret=True,
)
def create_export(request: _Request) -> schemas.CreatedExport:
    """Export to a search server, a Kafka topic, a webhook or a collector of traces.

    Only this response has a webhook's `secret`.
    """
    export = _read_export(request)
    exports = request.view.exports
    if _reveals_variables(export, {}):
        request.require(Scope.READ_VARIABLES)
    if sum(it.kind == export.kind for it in exports.list_all()) >= export.max_count:
        if export.max_count == 1:
            has = "an export"
            which = "it"
        else:
            has = f"{export.max_count} exports"
            which = "one"
        detail = f"This cluster has {has} of the kind {export.kind} already. Remove {which} first."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    _refuse_repeat(request, export)
    with writing("exports"):
        exports.add(export.revise(changed_by=request.actor_id))
    created: dict[str, Any] = {**_describe(request, exports.exporters[export.id]), **export.reveal()}
    if warnings := warn_of_host(created["destination"].get("origin", ""), request.view.settings.networks):
        created["warnings"] = warnings
    return cast("schemas.CreatedExport", created)


@route("GET", "exports/{export_id}", since=FIRST_CHANGES, part=list_exports, merge=_merge_export)
def get_export(request: _Request) -> schemas.Export:
    """Read an export."""
    return _describe(request, _find_exporter(request))


@route(
    "PATCH",
    "exports/{export_id}",
    since=FIRST_CHANGES,
    needs=Scope.READ,
    own_body=schemas.ExportChange,
    checks_etag=True,
    probe=_probe,
    changes_all_cells=True,
)
def change_export(request: _Request) -> schemas.SavedExport:
    """Change, pause or resume an export.

    It keeps its position. A new address needs the credentials again. An export with variables needs `variables:read`,
    except to pause or resume it.
    """
    export = earlier = _find_for_change(request)
    given = request.read_change(schemas.ExportChange)
    is_paused = given.pop("is_paused", earlier.is_paused)
    with refusing_invalid():
        refuse_changes(given, "export", kind=earlier.kind)
        if given:
            if _reveals_variables(earlier, given):
                request.require(Scope.READ_VARIABLES)
            export = earlier.change(given).clean(request.view.settings.networks)
            _refuse_repeat(request, export)
    # Even an equal value makes a revision. Otherwise the ETag would confirm a guessed secret.
    if given or is_paused != earlier.is_paused:
        with writing("exports"):
            request.view.exports.change(export.revise(is_paused=is_paused, changed_by=request.actor_id))
    return cast("schemas.SavedExport", _describe(request, _find_exporter(request)))


@route(
    "POST",
    "exports/{export_id}/rotate-secret",
    since=FIRST_CHANGES,
    needs=Scope.READ,
    checks_etag=True,
    changes_all_cells=True,
    reveals_secret=True,
)
def rotate_export_secret(request: _Request) -> schemas.CreatedExport:
    """Replace the secret that signs an export's requests.

    Only this response has the new `secret`, which is used at once.
    """
    with refusing_invalid():
        export = _find_for_change(request).rotate_secret()
    with writing("exports"):
        request.view.exports.change(export.revise(changed_by=request.actor_id))
    return cast("schemas.CreatedExport", {**_describe(request, _find_exporter(request)), **export.reveal()})


@route("DELETE", "exports/{export_id}", checks_etag=True, changes_all_cells=True)
def delete_export(request: _Request) -> None:
    """Remove an export.

    The destination keeps what it has.
    """
    with writing("exports"):
        request.view.exports.delete(_find_for_change(request).id)


def _reveals_variables(export: Export, given: Json) -> bool:
    return any(given.get(it, getattr(export, it, False)) for it in ("includes_variables", "includes_business_key"))


def _find_exporter(request: _Request) -> Exporter:
    if (exporter := request.view.exports.exporters.get(request.name)) is None:
        raise _refuse_unknown(request)
    return exporter


def _refuse_unknown(request: _Request) -> Refused:
    return not_found(f"This cluster has no export {request.name[:100]!r}.")


def _find_for_change(request: _Request) -> Export:
    export = _find_exporter(request).export
    request.check_etag(export.etag)
    return export


def _refuse_repeat(request: _Request, export: Export) -> None:
    if any(export.repeats(it) for it in request.view.exports.list_all() if it.id != export.id):
        detail = "This cluster has the same export already. A second one would send everything twice."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
