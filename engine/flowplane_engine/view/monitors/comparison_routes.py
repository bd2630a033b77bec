"""Stores a monitor's model, and shows how its cases fit it."""

from __future__ import annotations

import base64
import codecs
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import (
    FIRST_CHANGES,
    make_etag,
)
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.events.schemas import FIRST_EVENTS
from flowplane_engine.view.monitors.comparison import schemas
from flowplane_engine.view.monitors.comparison.comparisons import StoredModel, is_installed
from flowplane_engine.view.monitors.comparison.job import Cases, Variant
from flowplane_engine.view.monitors.graph import read_totals
from flowplane_engine.view.monitors.partial_cases import count_partial_cases
from flowplane_engine.view.monitors.routes import READS_CASES, MonitorRequest, find_tracker
from flowplane_engine.view.monitors.tables import split_numbers
from flowplane_engine.view.queries.request import not_found, writing

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.monitors.tracker import Tracker

_MAX_MODEL_BYTES: Final = 1024 * 1024
_VARIANTS: Final = "SELECT id, activities, count FROM monitor_variants WHERE monitor = ? ORDER BY 3 DESC, 1 LIMIT 500"
_NO_MODEL: Final = "The monitor has no model. Give it a BPMN file that shows how its cases should go."
_COMPUTING: Final = "The cases are being compared with the model."
_AWAITS_CELL: Final = "The comparison waits for cell {}, because the cases may lack the steps that happened there."
_READS_CELLS: Final = "The comparison waits until the monitor has read the instances of all cells."
_NOT_INSTALLED: Final = (
    "This engine lacks the extra that compares cases with a model. An operator can build its image with "
    "--build-arg EXTRA=conformance, or install flowplane-engine[conformance]."
)

route = Router[MonitorRequest](FIRST_EVENTS, spread=Spread.FIRST_CELL)


@route("GET", "monitors/{monitor_id}/model", since=FIRST_CHANGES)
def get_monitor_model(request: MonitorRequest) -> schemas.StoredModel:
    """Read the name and the ETag of a monitor's model."""
    if (comparison := request.view.comparisons.find(find_tracker(request).monitor.id)) is None:
        raise not_found(_NO_MODEL)
    return {"model": _describe(comparison.model), "etag": make_etag(comparison.model)}


@route(
    "PUT", "monitors/{monitor_id}/model", own_body=schemas.MonitorModel, checks_etag=True, credential_needs=Scope.READ
)
def store_monitor_model(request: MonitorRequest) -> schemas.StoredModel:
    """Store or replace a monitor's model.

    The model is never deployed.
    """
    from flowplane_engine.view.monitors.comparison.model import ModelError, read_model  # noqa: PLC0415

    monitor = find_tracker(request).monitor
    (content, file_name) = _read_file(request)
    _check_etag(request, monitor.id)
    if len(content) > _MAX_MODEL_BYTES:
        raise Refused(f"The file is larger than {_MAX_MODEL_BYTES // 2**20} MiB. Remove what is embedded in it.")
    try:
        model = read_model(content)
    except ModelError as error:
        raise Refused(str(error)) from None
    now = request.view.follower.progress.now
    stored = StoredModel(content, model.name, file_name, len(model.elements), now)
    with writing("models"):
        request.view.comparisons.put(monitor.id, stored)
    return {"model": _describe(stored), "etag": make_etag(stored)}


def _check_etag(request: MonitorRequest, monitor_id: str) -> None:
    comparison = request.view.comparisons.find(monitor_id)
    request.check_etag(make_etag(comparison.model) if comparison else None)


def _read_file(request: MonitorRequest) -> tuple[bytes, str | None]:
    if not request.body.removeprefix(codecs.BOM_UTF8).lstrip().startswith(b"{"):
        return request.body, None
    file = request.read_body(schemas.MonitorModel)
    try:
        # The command base64 wraps its lines.
        return base64.b64decode("".join(file.content_base64.split()), validate=True), file.file_name
    except ValueError:
        raise Refused("The body is not valid: `content_base64` is not base64.") from None


@route("DELETE", "monitors/{monitor_id}/model", checks_etag=True, credential_needs=Scope.READ)
def delete_monitor_model(request: MonitorRequest) -> None:
    """Remove a monitor's model."""
    monitor = find_tracker(request).monitor
    _check_etag(request, monitor.id)
    with writing("models"):
        request.view.comparisons.put(monitor.id, None)


@route("GET", "monitors/{monitor_id}/comparison", **READS_CASES)
def get_comparison(request: MonitorRequest) -> schemas.Comparison:
    """Compare a monitor with its model."""
    tracker = find_tracker(request)
    comparisons = request.view.comparisons
    if (comparison := request.run_in_turn(lambda _: comparisons.find(tracker.monitor.id))) is None:
        return _report("no_model", _NO_MODEL, None)
    if not is_installed():
        return _report("not_installed", _NOT_INSTALLED, comparison.model)
    if cells := tracker.awaited_cells:
        return _report("computing", _AWAITS_CELL.format(cells[0]), comparison.model)
    if tracker.is_reading_cells:
        return _report("computing", _READS_CELLS, comparison.model)
    cases = read_cases(tracker, request.database, request.now)
    is_current = request.run_in_turn(lambda _: comparisons.refresh(comparison, cases, request.now))
    if comparison.outcome is None:
        return _report("computing", _COMPUTING, comparison.model)
    if comparison.outcome.result is None:
        return _report("failed", comparison.outcome.failure, comparison.model)
    age = {"computed_at": to_datetime(comparison.computed_at), "is_current": is_current and tracker.is_caught_up}
    return _report("ready", None, comparison.model, age | comparison.outcome.result)


def _report(state: str, detail: str | None, model: StoredModel | None, result: Any = None) -> schemas.Comparison:
    return {"state": state, "detail": detail, "model": _describe(model) if model else None, "result": result}


def _describe(model: StoredModel) -> schemas.Model:
    return {
        "name": model.name,
        "file_name": model.file_name,
        "element_count": model.element_count,
        "stored_at": to_datetime(model.stored_at),
    }


def read_cases(tracker: Tracker, history: sqlite3.Connection, now: int) -> Cases:
    """Return what to compare, without the cases that may lack steps."""
    ends = tracker.find_ends(now)
    rows = tracker.database.execute(_VARIANTS, (tracker.number,)).fetchall()
    open_counts = {variant: ends.count_open(variant, split_numbers(text), count) for variant, text, count in rows}
    all_open = [variant for variant, _, count in rows if open_counts[variant] == count]
    mixed = [variant for variant, _, count in rows if 0 < open_counts[variant] < count]
    partial, after_gap = count_partial_cases(tracker, history, all_open, mixed)
    whole = [
        Variant(
            str(variant),
            text.split(","),
            count - partial[variant, is_open],
            has_ended=not is_open,
            after_gap_count=after_gap[variant, is_open],
            is_end_guessed=not is_open and ends.is_guessed(split_numbers(text)),
        )
        for variant, text, total in rows
        for is_open, count in ((False, total - open_counts[variant]), (True, open_counts[variant]))
        if count > partial[variant, is_open]
    ]
    named = {str(number): activity for number, activity in tracker.read_names().activities.items()}
    return Cases(named, whole, read_totals(tracker, now)["case_count"], partial.total())
