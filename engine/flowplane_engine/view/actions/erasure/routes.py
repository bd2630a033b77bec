"""Reads and changes the retention, starts erasures, and reports on them."""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.protocol.erasures import Erasure, make_digest
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import make_change, make_etag, merge
from flowplane_engine.protocol.routes.declaration import CHANGE, FIRST_CHANGE_LOG, FIRST_SEARCHES, Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.actions.erasure import schemas
from flowplane_engine.view.actions.erasure.cleanings import Cleaning, CleaningProgress
from flowplane_engine.view.actions.erasure.drafting import (
    ErasureRequest,
    cell_route,
    draft_erasure,
)
from flowplane_engine.view.actions.erasure.reports import (
    CellReport,
    CellReports,
    describe_erasure,
    group_reports,
    list_cell_reports,
    list_reported,
    list_silent_cells,
    merge_report,
)
from flowplane_engine.view.actions.erasure.search import name_change
from flowplane_engine.view.change_log.fields import SECTION_OF
from flowplane_engine.view.change_log.log import erase_own
from flowplane_engine.view.change_log.routes import find_entry
from flowplane_engine.view.change_log.schemas import ErasedChanges
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.node_client.cells import read_content
from flowplane_engine.view.queries.request import not_found, refusing_invalid, writing
from flowplane_engine.view.queries.searches.instances import INSTANCES
from flowplane_engine.view.queries.searches.pages import get
from flowplane_engine.view.settings.retention import Periods
from flowplane_engine.view.stalls.stall import count_of

# All erasures are replicated as one entry.
MAX_ERASURES: Final = 1000
_MAX_ROOTS: Final = 50_000
_SHOWN_SHARED: Final = 1000
_UNKNOWN: Final = "This cluster has no such erasure."
_UNFINISHED: Final = "This erasure has not finished. Nothing was changed."
_CHANGE: Final = make_change("RetentionChange", Periods)


route = Router[ErasureRequest](Since("1.7.0", "has a fixed retention, and cannot erase data"), spread=Spread.FIRST_CELL)
rest_route = Router[ErasureRequest](FIRST_SEARCHES, dialect=Dialect.REST, scopes=(Scope.ERASE,), spread=Spread.BY_KEY)


@route("GET", "retention")
def get_retention(request: ErasureRequest) -> schemas.Retention:
    """Read how long history and events are kept."""
    return _describe_periods(request.view.retention.periods)


@route("PATCH", "retention", own_body=_CHANGE, checks_etag=True, changes_all_cells=True, credential_needs=Scope.ERASE)
def change_retention(request: ErasureRequest) -> schemas.Retention:
    """Change how long history and events are kept.

    A shorter period deletes what is older.
    """
    retention = request.view.retention
    request.check_etag(make_etag(retention.periods))
    with refusing_invalid(), writing("retention"):
        retention.entries.put(merge(retention.periods, request.read_change(_CHANGE)))
    return _describe_periods(retention.periods)


def _describe_periods(periods: Periods) -> schemas.Retention:
    return msgspec.convert({**msgspec.structs.asdict(periods), "etag": make_etag(periods)}, schemas.Retention)


@route(
    "POST",
    "erasures",
    needs=Scope.READ_VARIABLES,
    proxy_status=HTTPStatus.ACCEPTED,
    credential_needs=Scope.ERASE,
    has_dry_run=True,
)
async def start_erasure(
    request: ErasureRequest, body: schemas.NewErasure
) -> schemas.ErasureReport | schemas.ErasurePreview:
    """Erase instances, documents, or everything with a business key.

    Nothing undoes this, not even a restore. Poll the report at `Location` until its `state` is `clean`.
    """
    business_key = body.business_key.strip()
    if sum(map(bool, (business_key, body.instances, body.documents))) != 1:
        raise Refused("Give either a business key, or the keys of instances, or the ids of documents.")
    if body.keep_evaluations:
        # The view of an earlier release would erase them all the same.
        _check_upgraded(request, "Keeping evaluations")
    erasure, samples, shared = await draft_erasure(
        request, business_key, body.instances, body.documents, keeps_evaluations=body.keep_evaluations
    )
    counts = msgspec.convert(erasure.counts, schemas.ErasedCounts)
    if body.dry_run:
        return schemas.ErasurePreview(
            **counts, samples=list(map(str, samples)), shared_documents=shared[:_SHOWN_SHARED]
        )
    if problem := _find_problem(request, body, erasure):
        raise Refused(f"{problem} Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")
    with writing("erasure"):
        request.view.erasures.add(erasure := replace(erasure, requested_by=body.requested_by))
    return describe_erasure(request, erasure)


def _check_upgraded(request: ErasureRequest, what: str) -> None:
    if request.view.follower.progress.common_format < OUTAGES_FORMAT:
        detail = f"{what} needs release 1.9.0 on all nodes. Nothing was changed."
        raise Refused(f"{detail} Try again after the upgrade.", HTTPStatus.CONFLICT, "INVALID_STATE")


def _find_problem(request: ErasureRequest, body: schemas.NewErasure, erasure: Erasure) -> str:
    count = erasure.counts["instance_count"]
    running = erasure.counts["running_count"]
    if body.max_instances is not None and count > body.max_instances:
        return f"This would erase {count_of(count, 'instance')}, more than the confirmed {body.max_instances:,}."
    if running and not body.cancel_running:
        return f"This would erase {count_of(running, 'running instance')}. Wait, or confirm with cancel_running."
    return _find_excess(request, erasure)


def _find_excess(request: ErasureRequest, erasure: Erasure) -> str:
    kept = [it for it in request.view.erasures.entries.values() if not (it.for_cell or it.is_deletion)]
    kept.append(erasure)
    digests = sum(len(it.roots) + len(it.attachments) + len(it.shared_attachments) for it in kept)
    if len(kept) > MAX_ERASURES or digests > _MAX_ROOTS:
        return (
            f"A cluster keeps at most {MAX_ERASURES:,} erasures with {_MAX_ROOTS:,} top-level instances and documents. "
            "Delete the reports of those whose data is in no backup any more."
        )
    return ""


@route("POST", "changes/{change_id}/erasure", since=FIRST_CHANGE_LOG, credential_needs=Scope.ERASE)
async def erase_change_values(request: ErasureRequest, body: schemas.NewValueErasure) -> ErasedChanges:
    """Erase all logged values of a change's setting, or a deployment's note.

    Authors and times stay. This gets a report among the erasures, and every restore repeats it.
    """
    # The view of an earlier release would forget which values a restore must erase again.
    _check_upgraded(request, "Erasing logged values")
    view = request.view
    change, related = await find_entry(request)
    # Each value is in two entries, as the new one and as the old one.
    changes = [change] if change.versions else related.changes
    # A repeated request needs no second erasure.
    if count := sum(it.has_values for it in changes):
        erasure = view.erasures.draft(request.now, view.settings.own_sources)
        erasure = replace(
            erasure,
            requested_by=body.requested_by,
            changes={make_digest(erasure.secret, name_change(change)): max(it.id for it in changes)},
            counts=dict.fromkeys(schemas.ErasedCounts.__annotations__, 0) | {"change_count": count},
        )
        if problem := _find_excess(request, erasure):
            raise Refused(f"{problem} Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")
        with writing("erasure"):
            view.erasures.add(erasure)
        # The erasure would reach them only after the response.
        if change.kind in SECTION_OF:
            erase_own(request.database, changes, with_names=False)
        else:
            await view.node.fetch(commands.erase_changes([it.id for it in changes], with_names=False))
    return {"count": len(changes)}


def _find(request: ErasureRequest) -> Erasure:
    for erasure in list_reported(request):
        return erasure
    raise not_found(_UNKNOWN)


def _find_group(parts: list[CellReports]) -> list[CellReport]:
    for group in group_reports(parts):
        return group
    raise not_found(_UNKNOWN)


def _merge_list(request: ErasureRequest, parts: list[CellReports]) -> schemas.ErasureReports:
    items = sorted((merge_report(request, it) for it in group_reports(parts)), key=lambda it: it["created_at"])
    return {"items": items[::-1], "total": len(items)}


def _merge_one(request: ErasureRequest, parts: list[CellReports]) -> schemas.ErasureReport:
    return merge_report(request, _find_group(parts))


async def _delete_in_all_cells(request: ErasureRequest, parts: list[CellReports]) -> None:
    group = _find_group(parts)
    if list_silent_cells(request, group) or not all(it.is_finished for it in group):
        raise Refused(_UNFINISHED, HTTPStatus.CONFLICT, "INVALID_STATE")
    deletion = ClientRequest("DELETE", f"erasures/{request.name}", b"", request.scopes)
    # The first cell comes first, because it would give the others a new copy.
    for item in group:
        read_content(await request.view.cells.ask(item.cell, deletion))


@route("GET", "erasures", part=list_cell_reports, part_type=CellReports, merge=_merge_list)
def list_erasures(request: ErasureRequest) -> schemas.ErasureReports:
    """List erasures."""
    items = [describe_erasure(request, it) for it in list_reported(request)]
    return {"items": items[::-1], "total": len(items)}


@route("GET", "erasures/{erasure_id}", part=list_cell_reports, part_type=CellReports, merge=_merge_one)
def get_erasure(request: ErasureRequest) -> schemas.ErasureReport:
    """Read an erasure's report."""
    return describe_erasure(request, _find(request))


@route(
    "DELETE",
    "erasures/{erasure_id}",
    credential_needs=Scope.ERASE,
    part=list_cell_reports,
    part_type=CellReports,
    merge=_delete_in_all_cells,
)
def delete_erasure(request: ErasureRequest) -> None:
    """Delete an erasure's report.

    A restore then no longer applies it, so Flowplane's API refuses while a backup may have the data.
    """
    if not (erasure := _find(request)).clean_at:
        raise Refused(_UNFINISHED, HTTPStatus.CONFLICT, "INVALID_STATE")
    with writing("erasures"):
        request.view.erasures.entries.delete(erasure.id)


@rest_route("POST", "/process-instances/{key}/deletion", audit_name="start_erasure", forwarding=CHANGE)
def _delete_instance(request: ErasureRequest) -> None:
    if get(INSTANCES, request)["state"] == "ACTIVE":
        detail = f"The process instance {request.key} is active. Cancel it before you delete it."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    _delete(request)


@rest_route("POST", "/decision-instances/{key}/deletion", audit_name="start_erasure", forwarding=CHANGE)
def _delete_evaluation(request: ErasureRequest) -> None:
    query = "SELECT 1 FROM decision_instances WHERE evaluation = ? LIMIT 1"
    if not request.database.execute(query, (int(request.name),)).fetchone():
        raise not_found(f"No evaluation of a decision has the key {request.name}, or its history is no longer kept.")
    _delete(request)


def _delete(request: ErasureRequest) -> None:
    with writing("deletion"):
        if not request.view.erasures.delete([request.key], request.view.settings.own_sources):
            detail = "Too many deletions wait for the logs to be cleaned. If this lasts, read the reports of erasures."
            raise Refused(f"{detail} Nothing was changed.", HTTPStatus.SERVICE_UNAVAILABLE, "RESOURCE_EXHAUSTED")


@cell_route("POST", "/cleanings")
def _clean_for_cell(request: ErasureRequest) -> CleaningProgress:
    with writing("erasure"):
        return request.view.erasures.clean_for_cell(msgspec.json.decode(request.body, type=Cleaning))
