"""Finds in all cells what a new erasure names, and counts it."""

from __future__ import annotations

from collections import Counter
from http import HTTPStatus
from itertools import chain, islice
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol, TypeAlias

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.protocol.erasures import Erasure, make_digest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.actions.erasure.search import (
    Search,
    find_start,
    list_attachment_ids,
    list_quoted_places,
    list_tree,
)
from flowplane_engine.view.history.tables.database import key_range
from flowplane_engine.view.history.tables.topics import hash_key
from flowplane_engine.view.queries.cell_functions import BETWEEN_CELLS, CellFunction, CellRoute
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found

if TYPE_CHECKING:
    from flowplane_engine.view.actions.erasure.erasures import Erasures
    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.monitors.monitors import Monitors
    from flowplane_engine.view.settings.retention import Retention

_MAX_LAG_MS: Final = 2 * SECOND
_SAMPLES: Final = 5
_OTHER_KEYS: Final = {
    "elements": "an element",
    "waits": "a job, timer or subscription",
    "incidents": "an incident",
    "messages": "a message",
    "definitions": "a process version",
}


class _View(ReadSide, Protocol):
    erasures: Erasures
    events: EventStore
    monitors: Monitors
    retention: Retention


ErasureRequest: TypeAlias = FeatureRequest[_View]
cell_route = Router[ErasureRequest](**BETWEEN_CELLS)


class ErasureQuery(msgspec.Struct):
    """Asks a cell for its `ErasureMatches`. The erasure has only the business key and its places so far."""

    erasure: Erasure
    business_key: str
    instances: list[int]


class ErasureMatches(msgspec.Struct):
    """What one cell has at its time `now`.

    Attributes:
        roots: the start of each top-level instance, by its key.
        instances: the keys of those, and of all that they have called.
        attachments: the ids to which these instances refer.
    """

    now: int
    roots: dict[int, int]
    instances: list[int]
    samples: list[int]
    counts: dict[str, int]
    attachments: list[str]
    quoted_places: frozenset[tuple[str, str]]


class DraftedErasure(NamedTuple):
    """An erasure with its counts, the keys of some top-level instances, and the ids of the attachments that stay."""

    erasure: Erasure
    samples: list[int]
    shared: list[str]


async def draft_erasure(
    request: ErasureRequest,
    business_key: str,
    instances: list[int],
    attachments: list[str],
    *,
    keeps_evaluations: bool = False,
) -> DraftedErasure:
    """Return an erasure that is not stored yet. Raises `Refused`, also if a cell cannot tell what it has."""
    cells = request.view.cells
    erasure = replace(_begin(request, business_key), keeps_evaluations=keeps_evaluations)
    query = ErasureQuery(erasure, business_key, instances)
    # The own cell comes first, because its history goes on past `request.now` during a wait.
    found = {cells.own: await _find_matches.run_in(cells.own, request, query)}
    found |= await _ask_others(request, _find_matches, query)
    attached, shared = await _find_attachments(request, list(found.values()))
    ids = {*map(str.strip, attachments), *attached}
    stored = "SELECT count(*) FROM attachments WHERE id = ?"
    counts = Counter(document_count=sum(request.database.execute(stored, (it,)).fetchone()[0] for it in ids))
    for matches in found.values():
        counts.update(matches.counts)
    secret = erasure.secret
    erasure = replace(
        erasure,
        # In an older backup, an instance may not have its business key yet.
        roots={make_digest(secret, root): start for it in found.values() for root, start in it.roots.items()},
        attachments=tuple(make_digest(secret, [it]) for it in ids),
        shared_attachments=tuple(make_digest(secret, [it]) for it in shared),
        counts=dict(counts),
        cell_times={cell: it.now for cell, it in found.items() if len(found) > 1},
        quoted_places=frozenset(place for it in found.values() for place in it.quoted_places),
    )
    samples = [key for it in found.values() for key in it.samples]
    return DraftedErasure(erasure, samples[:_SAMPLES], shared)


def _begin(request: ErasureRequest, business_key: str) -> Erasure:
    view = request.view
    erasure = view.erasures.draft(request.now, view.settings.own_sources)
    if not business_key:
        return erasure
    monitors = view.monitors.definitions.values()
    places = {(it.id, it.variable) for it in view.key_variables.values()}
    places |= {(process_id, it.variable_key) for it in monitors for process_id in it.processes}
    return replace(
        erasure,
        business_key=make_digest(erasure.secret, business_key),
        topic_key=make_digest(erasure.secret, hash_key(business_key).hex()),
        event_keys=tuple({"subject", *(it.event_key for it in monitors if it.takes_events)}),
        variable_keys=tuple(places),
    )


@CellRoute(cell_route, "/erasure-matches")
def _find_matches(request: ErasureRequest, query: ErasureQuery) -> ErasureMatches:
    """Return what this cell has. Raises `Refused`."""
    view = request.view
    database = request.database
    follower = view.follower
    if not follower.is_complete or follower.progress.now - follower.as_of >= _MAX_LAG_MS:
        detail = "The history is not up to date, so it cannot erase data. Nothing was changed. Try again soon."
        raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "NOT_CURRENT")
    if view.events.is_unused:
        events = None
    else:
        events = view.events.database
    # Nobody could narrow this search down, so it has no time limit.
    for file in filter(None, (database, events)):
        file.set_progress_handler(None, 0)
    roots = {_find_root(request, key) for key in query.instances if view.cells.find_cell(key) == view.cells.own}
    erasure = replace(query.erasure, created_at=request.now)
    search = Search([erasure], frozenset(erasure.key_sources), query.business_key)
    roots.update(*search.find_roots(database))
    running = {key: is_running for root in roots for key, is_running in list_tree(database, root)}
    instances = list({*roots, *running})
    counts = {
        "instance_count": len(running),
        "running_count": sum(running.values()),
        "message_count": sum(map(len, search.find_messages(database))),
        "evaluation_count": len(set(chain(*search.find_evaluations(database)))),
        "event_count": len(set(chain(*search.find_events(events)))) if events else 0,
        "case_count": len({step[0] for step in chain(*search.find_steps(events))}) if events else 0,
    }
    return ErasureMatches(
        now=request.now,
        roots={root: find_start(database, root) for root in roots},
        instances=instances,
        samples=list(islice((root for root in sorted(roots) if list_tree(database, root)), _SAMPLES)),
        counts=counts,
        attachments=list(chain(*list_attachment_ids(database, instances))),
        quoted_places=frozenset() if view.cells.is_first else list_quoted_places(database, instances),
    )


async def _find_attachments(request: ErasureRequest, found: list[ErasureMatches]) -> tuple[list[str], list[str]]:
    """Return the erased ids and the shared ones. The first cell has all attachments, but not all references."""
    instances = [key for it in found for key in it.instances]
    ids = [attachment for it in found for attachment in it.attachments]
    elsewhere: list[str] = []
    if ids:
        answers = await _ask_others(request, _list_shared, (instances, ids))
        elsewhere += chain(*answers.values())
    return list_attachment_ids(request.database, instances, ids, elsewhere)


@CellRoute(cell_route, "/shared-attachments")
def _list_shared(request: ErasureRequest, instances_and_ids: tuple[list[int], list[str]]) -> list[str]:
    _, shared = list_attachment_ids(request.database, *instances_and_ids)
    return shared


async def _ask_others[Argument, Answer](
    request: ErasureRequest, function: CellFunction[Argument, Answer], argument: Argument
) -> dict[int, Answer]:
    try:
        return await function.run_in_each(request, dict.fromkeys(request.view.cells.others, argument))
    except Refused as refusal:
        if refusal.title != "UNAVAILABLE":
            raise
        detail = f"An erasure needs all cells. Nothing was changed. {refusal.detail}"
        raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "NOT_CURRENT") from None


def _find_root(request: ErasureRequest, key: int) -> int:
    """An instance whose history has expired may be in a backup. A key that is not given out yet is a mistake."""
    execute = request.database.execute
    if found := execute("SELECT coalesce(root, key) FROM instances WHERE key = ?", (key,)).fetchone():
        return int(found[0])
    for table, kind in _OTHER_KEYS.items():
        if execute(f"SELECT 1 FROM {table} WHERE key = ?", (key,)).fetchone():
            raise not_found(f"{key} is the key of {kind}, not of an instance. Nothing was changed.")
    query = "SELECT min(key) FROM elements WHERE key BETWEEN ? AND ?"
    if execute(query, (key, key_range(partition_of_key(key))[1])).fetchone()[0] is None:
        raise not_found(f"The history has no instance {key}. Nothing was changed.")
    return key
