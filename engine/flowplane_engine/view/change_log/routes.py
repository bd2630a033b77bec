"""Lists and reads the change log."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

from flowplane_engine.core.records.changes import Change, ChangeKind
from flowplane_engine.core.tables.change_log import ChangeFilter, ChangePage, find_change, select_changes
from flowplane_engine.protocol.messages import MODELS_FOLDER, Section
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import OutboundSetting, make_etag
from flowplane_engine.protocol.routes.declaration import FIRST_CHANGE_LOG, Router, Spread
from flowplane_engine.protocol.types import Page
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.change_log import schemas
from flowplane_engine.view.change_log.fields import SECTION_OF, split_setting
from flowplane_engine.view.change_log.log import ChangeLog, fetch_from_engine, read_own, read_setting
from flowplane_engine.view.change_log.undo import Current, list_differences, plan_undo
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, ViewRequest, not_found

if TYPE_CHECKING:
    from flowplane_engine.view.settings.store import SettingsStore

_LISTED_DIFFERENCES: Final = 10
_LISTED_CHARACTERS: Final = 200
_LATER_CHANGES: Final = 20
# The settings' own routes need `variables:read` too.
_WITH_VARIABLES: Final = (ChangeKind.CLUSTER_VARIABLE, ChangeKind.BUSINESS_KEY, ChangeKind.PERFORMANCE)


class _View(ReadSide, Protocol):
    change_log: ChangeLog
    store: SettingsStore


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](FIRST_CHANGE_LOG, spread=Spread.FIRST_CELL)


@route("GET", "changes")
async def list_changes(request: _Request, query: schemas.LoggedChangeQuery) -> Page[schemas.LoggedChange]:
    """List deployments and changes of settings, the newest first.

    Cluster variables, business keys and performance settings are listed only with `variables:read`.
    """
    if query.kind in _WITH_VARIABLES:
        request.require(Scope.READ_VARIABLES)
    readable = tuple(it for it in ChangeKind if it not in _WITH_VARIABLES or request.may(Scope.READ_VARIABLES))
    wanted = ChangeFilter(
        kinds=(query.kind,) if query.kind else readable,
        text=query.name,
        author=query.changed_by,
        resource_keys=frozenset(query.resource_key),
        before_id=int(query.cursor or 0),
        limit=query.limit + 1,
    )
    of_engine = await fetch_from_engine(request.view.node, wanted)
    own = select_changes(read_own(request.database, query.kind or ""), wanted)
    changes = select_changes([*of_engine.changes, *own.changes], wanted).changes
    return {
        "items": [_describe_briefly(it) for it in changes[: query.limit]],
        "next_cursor": str(changes[query.limit - 1].id) if len(changes) > query.limit else None,
        "total": of_engine.total + own.total,
        "is_total_exact": True,
    }


@route("GET", "changes/{change_id}")
async def get_change(request: _Request) -> schemas.LoggedChangeDetail:
    """Read a change, and what undoing it would do."""
    change, related = await find_entry(request)
    if change.kind in _WITH_VARIABLES:
        request.require(Scope.READ_VARIABLES)
    later = [it for it in related.changes if it.id > change.id]
    current = _read_current(request.view, change) if change.kind in SECTION_OF else Current(related.current)
    if change.versions and not change.before:
        # The entry stays readable while a cell is down. The deletion itself checks the instances again.
        with suppress(Refused):
            counts = await _count_running.run_in_all(request, [it.key for it in change.versions])
            current = current._replace(running_count=sum(counts.values()))
    return {
        **_describe(change),
        "later_changes": [_describe_briefly(it) for it in later[:_LATER_CHANGES]],
        "undo": plan_undo(change, current, later),
    }


async def find_entry(request: ViewRequest) -> tuple[Change, ChangePage]:
    """Return the entry in the path, and all entries about its subject."""
    wanted = ChangeFilter(kinds=tuple(ChangeKind), related_to=request.key or -1)
    related = select_changes(read_own(request.database), wanted)
    if not related.changes:
        related = await fetch_from_engine(request.view.node, wanted)
    if change := find_change(related.changes, request.key):
        return change, related
    raise not_found("The change log has no such entry. Newer entries or a restore may have removed it.")


@CellRoute(route, "/running-instance-counts", may_lag=True)
def _count_running(request: ViewRequest, definition_keys: list[int]) -> int:
    query = "SELECT count(*) FROM instances WHERE definition = ? AND state = 'active'"
    return sum(request.database.execute(query, (key,)).fetchone()[0] for key in definition_keys)


def _read_current(view: _View, change: Change) -> Current:
    section = SECTION_OF[change.kind]
    stored = read_setting(view.store, section, change.subject)
    setting = stored or view.change_log.find_default(section)
    fields, secrets = split_setting(section, setting)
    etag = None
    if isinstance(setting, OutboundSetting):
        etag = setting.etag
    elif setting and section in (Section.RETENTION, Section.MONITORS, MODELS_FOLDER):
        etag = make_etag(setting)
    return Current(fields, etag, has_secrets=bool(secrets))


def _name_action(change: Change) -> str:
    if change.versions:
        return "deployed"
    if change.before is None:
        return "created"
    return "deleted" if change.after is None else "changed"


def _describe(change: Change) -> schemas.LoggedChange:
    versions: list[schemas.LoggedVersion] = [
        {
            "resource_key": str(it.key),
            "draft_id": it.origin.draft_id or None,
            "source_cluster_id": it.origin.cluster_id or None,
        }
        for it in change.versions
    ]
    return {
        "id": str(change.id),
        "kind": change.kind,
        "action": _name_action(change),
        "subject": change.subject,
        "name": change.name,
        "changed_at": to_datetime(change.time),
        "changed_by": change.author or None,
        "differences": list_differences(change.before, change.after),
        "is_shortened": False,
        "sets_secret": change.sets_secret,
        "is_erased": change.is_erased,
        "note": change.note or None,
        "versions": versions,
    }


def _describe_briefly(change: Change) -> schemas.LoggedChange:
    described = _describe(change)
    whole = described["differences"]
    described["differences"] = [
        {"name": it["name"], "before": _shorten(it["before"]), "after": _shorten(it["after"])}
        for it in whole[:_LISTED_DIFFERENCES]
    ]
    described["is_shortened"] = described["differences"] != whole
    return described


def _shorten(value: str | None) -> str | None:
    if value and len(value) > _LISTED_CHARACTERS:
        return f"{value[:_LISTED_CHARACTERS]}…"
    return value
