"""Reads and changes the retention, starts erasures, and reports on them."""

from __future__ import annotations

from http import HTTPStatus
from itertools import chain, islice
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.protocol.erasures import Erasure, make_digest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import make_change, make_etag, merge
from flowplane_engine.protocol.routes.declaration import CHANGE, FIRST_SEARCHES, Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import MINUTE, SECOND, to_datetime
from flowplane_engine.view.actions.erasure import schemas
from flowplane_engine.view.actions.erasure.search import Search, find_start, list_attachment_ids, list_tree
from flowplane_engine.view.history.tables.database import key_range
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing
from flowplane_engine.view.queries.searches.instances import INSTANCES
from flowplane_engine.view.queries.searches.pages import get
from flowplane_engine.view.settings.retention import Periods, Retention
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    from flowplane_engine.view.actions.erasure.erasures import Erasures
    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.monitors.monitors import Monitors

# All erasures are replicated as one entry.
MAX_ERASURES: Final = 1000
_MAX_ROOTS: Final = 50_000
_MAX_LAG_MS: Final = 2 * SECOND
# The logs wait for the next restore point, and then for a snapshot.
_CLEANING_MS: Final = 5 * MINUTE
# Replicated log servers also have the records in their Raft logs, which they compact every two to three minutes.
_COMPACTION_MS: Final = 4 * MINUTE
_SAMPLES: Final = 5
_SHOWN_SHARED: Final = 1000
_SHARED: Final = "This leaves {} that other instances use. Those can be erased by their ids."
_ELSEWHERE: Final = "The destinations of exports and webhooks, Kafka topics and existing copies are not erased."
_KEY_CONFLICT: Final = (
    "A restored instance has the key of an erased one, but may come from another cluster, so it was kept. "
    "If it is the same instance, erase it again."
)
_OTHER_KEYS: Final = {
    "elements": "an element",
    "waits": "a job, timer or subscription",
    "incidents": "an incident",
    "messages": "a message",
    "definitions": "a process version",
}
_CHANGE: Final = make_change("RetentionChange", Periods)


class _View(ReadSide, Protocol):
    erasures: Erasures
    events: EventStore
    monitors: Monitors
    retention: Retention


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.7.0", "has a fixed retention, and cannot erase data"), spread=Spread.REFUSED)
rest_route = Router[_Request](FIRST_SEARCHES, dialect=Dialect.REST, scopes=(Scope.ERASE,), spread=Spread.REFUSED)


@route("GET", "retention")
def get_retention(request: _Request) -> schemas.Retention:
    """Read how long history and events are kept."""
    return _describe_periods(request.view.retention.periods)


@route("PATCH", "retention", own_body=_CHANGE, checks_etag=True, credential_needs=Scope.ERASE)
def change_retention(request: _Request) -> schemas.Retention:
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
def start_erasure(request: _Request, body: schemas.NewErasure) -> schemas.ErasureReport | schemas.ErasurePreview:
    """Erase instances, documents, or everything with a business key.

    Nothing undoes this, not even a restore. Poll the report at `Location` until its `state` is `clean`.
    """
    business_key = body.business_key.strip()
    follower = request.view.follower
    if sum(map(bool, (business_key, body.instances, body.documents))) != 1:
        raise Refused("Give either a business key, or the keys of instances, or the ids of documents.")
    if not follower.is_complete or follower.progress.now - follower.as_of >= _MAX_LAG_MS:
        detail = "The history is not up to date, so it cannot erase data. Nothing was changed. Try again soon."
        raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "NOT_CURRENT")
    erasure, roots, shared = _draft(request, business_key, body.instances, body.documents)
    counts = msgspec.convert(erasure.counts, schemas.ErasedCounts)
    if body.dry_run:
        known = (str(root) for root in sorted(roots) if list_tree(request.database, root))
        return schemas.ErasurePreview(
            **counts, samples=list(islice(known, _SAMPLES)), shared_documents=shared[:_SHOWN_SHARED]
        )
    if problem := _find_problem(request, body, erasure):
        raise Refused(f"{problem} Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")
    with writing("erasure"):
        request.view.erasures.add(erasure := replace(erasure, requested_by=body.requested_by))
    return _describe(request, erasure)


def _draft(
    request: _Request, business_key: str, instances: list[int], attachments: list[str]
) -> tuple[Erasure, set[int], list[str]]:
    """Return an erasure with its counts, the keys of its top-level instances, and the ids of shared attachments."""
    view = request.view
    database = request.database
    if view.events.is_unused:
        events = None
    else:
        events = view.events.database
    # Nobody could narrow this search down, so it has no time limit.
    for file in filter(None, (database, events)):
        file.set_progress_handler(None, 0)
    roots = {_find_root(request, key) for key in instances}
    monitors = view.monitors.definitions.values()
    own = view.settings.own_sources
    erasure = view.erasures.draft(request.now, own)
    secret = erasure.secret
    if business_key:
        places = {(it.id, it.variable) for it in view.key_variables.values()}
        places |= {(process_id, it.variable_key) for it in monitors for process_id in it.processes}
        erasure = replace(
            erasure,
            business_key=make_digest(secret, business_key),
            event_keys=tuple({"subject", *(it.event_key for it in monitors if it.takes_events)}),
            variable_keys=tuple(places),
        )
    search = Search([erasure], frozenset(own), business_key)
    roots.update(*search.find_roots(database))
    running = {key: is_running for root in roots for key, is_running in list_tree(database, root)}
    attached, shared = list_attachment_ids(database, [*roots, *running])
    ids = {*map(str.strip, attachments), *attached}
    stored = "SELECT count(*) FROM attachments WHERE id = ?"
    counts = {
        "instance_count": len(running),
        "running_count": sum(running.values()),
        "document_count": sum(database.execute(stored, (it,)).fetchone()[0] for it in ids),
        "message_count": sum(map(len, search.find_messages(database))),
        "evaluation_count": len(set(chain(*search.find_evaluations(database)))),
        "event_count": len(set(chain(*search.find_events(events)))) if events else 0,
        "case_count": len({step[0] for step in chain(*search.find_steps(events))}) if events else 0,
    }
    # In an older backup, an instance may not have its business key yet.
    starts = {make_digest(secret, root): find_start(database, root) for root in roots}
    digests, kept = (tuple(make_digest(secret, [it]) for it in group) for group in (ids, shared))
    return replace(erasure, roots=starts, attachments=digests, shared_attachments=kept, counts=counts), roots, shared


def _find_root(request: _Request, key: int) -> int:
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


def _find_problem(request: _Request, body: schemas.NewErasure, erasure: Erasure) -> str:
    count = erasure.counts["instance_count"]
    running = erasure.counts["running_count"]
    if body.max_instances is not None and count > body.max_instances:
        return f"This would erase {count_of(count, 'instance')}, more than the confirmed {body.max_instances:,}."
    if running and not body.cancel_running:
        return f"This would erase {count_of(running, 'running instance')}. Wait, or confirm with cancel_running."
    kept = [*(it for it in request.view.erasures.entries.values() if not it.is_deletion), erasure]
    digests = sum(len(it.roots) + len(it.attachments) + len(it.shared_attachments) for it in kept)
    if len(kept) > MAX_ERASURES or digests > _MAX_ROOTS:
        return (
            f"A cluster keeps at most {MAX_ERASURES:,} erasures with {_MAX_ROOTS:,} top-level instances and documents. "
            "Delete the reports of those whose data is in no backup any more."
        )
    return ""


def _describe(request: _Request, erasure: Erasure) -> schemas.ErasureReport:
    expected_at = max((erasure.erased_at or erasure.created_at) + _CLEANING_MS, read_wall_ms() + MINUTE)
    if erasure.clean_at:
        obstacles = []
    else:
        obstacles = request.view.erasures.list_obstacles(erasure)
    clean_at = (erasure.clean_at or expected_at) + (_COMPACTION_MS if request.view.settings.generation else 0)
    if count := len(erasure.shared_attachments):
        shared = [_SHARED.format(count_of(count, "document"))]
    else:
        shared = []
    report = {
        **erasure.counts,
        "id": erasure.id,
        "state": "clean" if clean_at <= read_wall_ms() else "erased" if erasure.erased_at else "erasing",
        "requested_by": erasure.requested_by,
        "created_at": to_datetime(erasure.created_at),
        "erased_at": to_datetime(erasure.erased_at) if erasure.erased_at else None,
        "log_clean_at": to_datetime(clean_at),
        "notes": [*obstacles, *shared, *([_KEY_CONFLICT] if erasure.has_key_conflict else []), _ELSEWHERE],
    }
    return msgspec.convert(report, schemas.ErasureReport)


def _find(request: _Request) -> Erasure:
    if (erasure := request.view.erasures.entries.get(request.name)) is None:
        raise not_found("This cluster has no such erasure.")
    return erasure


@route("GET", "erasures")
def list_erasures(request: _Request) -> schemas.ErasureReports:
    """List erasures."""
    items = [_describe(request, it) for it in request.view.erasures.entries.values()]
    return {"items": items[::-1], "total": len(items)}


@route("GET", "erasures/{erasure_id}")
def get_erasure(request: _Request) -> schemas.ErasureReport:
    """Read an erasure's report."""
    return _describe(request, _find(request))


@route("DELETE", "erasures/{erasure_id}", credential_needs=Scope.ERASE)
def delete_erasure(request: _Request) -> None:
    """Delete an erasure's report.

    A restore then no longer applies it, so Flowplane's API refuses while a backup may have the data.
    """
    if not (erasure := _find(request)).clean_at:
        raise Refused("This erasure has not finished. Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")
    with writing("erasures"):
        request.view.erasures.entries.delete(erasure.id)


@rest_route("POST", "/process-instances/{key}/deletion", audit_name="start_erasure", forwarding=CHANGE)
def _delete_instance(request: _Request) -> None:
    if get(INSTANCES, request)["state"] == "ACTIVE":
        detail = f"The process instance {request.key} is active. Cancel it before you delete it."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    _delete(request)


@rest_route("POST", "/decision-instances/{key}/deletion", audit_name="start_erasure", forwarding=CHANGE)
def _delete_evaluation(request: _Request) -> None:
    query = "SELECT 1 FROM decision_instances WHERE evaluation = ? LIMIT 1"
    if not request.database.execute(query, (int(request.name),)).fetchone():
        raise not_found(f"No evaluation of a decision has the key {request.name}, or its history is no longer kept.")
    _delete(request)


def _delete(request: _Request) -> None:
    with writing("deletion"):
        if not request.view.erasures.delete([request.key], request.view.settings.own_sources):
            detail = "Too many deletions wait for the logs to be cleaned. If this lasts, read the reports of erasures."
            raise Refused(f"{detail} Nothing was changed.", HTTPStatus.SERVICE_UNAVAILABLE, "RESOURCE_EXHAUSTED")
