"""Stores a monitor's model, and shows how its cases fit it."""

from __future__ import annotations

import codecs
from typing import TYPE_CHECKING, Annotated, Final

import msgspec

from flowplane_engine.contract.requests import Input, Refused
from flowplane_engine.monitors.comparison.comparisons import StoredModel, is_installed
from flowplane_engine.monitors.comparison.job import Cases, Variant
from flowplane_engine.monitors.graph import read_totals
from flowplane_engine.monitors.routes import find_tracker
from flowplane_engine.monitors.tables import split_numbers
from flowplane_engine.queries.request import writing
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.monitors.tracker import Tracker
    from flowplane_engine.queries.request import Routes, ViewRequest

_MAX_MODEL_BYTES: Final = 1024 * 1024
_VARIANTS: Final = "SELECT id, activities, count FROM monitor_variants WHERE monitor = ? ORDER BY 3 DESC, 1 LIMIT 500"
_NO_MODEL: Final = "The monitor has no model. Give it a BPMN file that shows how its cases should go."
_COMPUTING: Final = "The cases are being compared with the model."
_NOT_INSTALLED: Final = (
    "This engine lacks the extra that compares cases with a model. An operator can build its image with "
    "--build-arg EXTRA=conformance, or install flowplane-engine[conformance]."
)


class _File(Input, kw_only=True):
    content_base64: bytes
    file_name: Annotated[str, msgspec.Meta(max_length=255)] | None = None


def _put_model(request: ViewRequest) -> Json:
    from flowplane_engine.monitors.comparison.model import ModelError, read_model  # noqa: PLC0415

    monitor, file = find_tracker(request).monitor, _read_file(request)
    if len(file.content_base64) > _MAX_MODEL_BYTES:
        raise Refused(f"The file is larger than {_MAX_MODEL_BYTES // 2**20} MiB. Remove what is embedded in it.")
    try:
        model = read_model(file.content_base64)
    except ModelError as error:
        raise Refused(str(error)) from None
    now = request.view.follower.progress.now
    stored = StoredModel(file.content_base64, model.name, file.file_name, len(model.elements), now)
    with writing("models"):
        request.view.comparisons.put(monitor.id, stored)
    return {"model": _describe(stored)}


def _read_file(request: ViewRequest) -> _File:
    request.read_query(Input)
    is_json = request.body.removeprefix(codecs.BOM_UTF8).lstrip().startswith(b"{")
    return request.read_body(_File) if is_json else _File(content_base64=request.body)


def _delete_model(request: ViewRequest) -> Json:
    request.read_body(Input)
    monitor = find_tracker(request).monitor
    with writing("models"):
        request.view.comparisons.put(monitor.id, None)
    return {}


def _get_comparison(request: ViewRequest) -> Json:
    request.read_query(Input)
    tracker, comparisons = find_tracker(request), request.view.comparisons
    if (comparison := comparisons.find(tracker.monitor.id)) is None:
        return _answer("no_model", _NO_MODEL, None)
    if not is_installed():
        return _answer("not_installed", _NOT_INSTALLED, comparison.model)
    is_current = comparisons.refresh(comparison, _read_cases(tracker, request.now), request.now)
    if comparison.outcome is None:
        return _answer("computing", _COMPUTING, comparison.model)
    if comparison.outcome.result is None:
        return _answer("failed", comparison.outcome.failure, comparison.model)
    age = {"computed_at": to_datetime(comparison.computed_at), "is_current": is_current and tracker.is_caught_up}
    return _answer("ready", None, comparison.model, age | comparison.outcome.result)


def _answer(state: str, detail: str | None, model: StoredModel | None, result: Json | None = None) -> Json:
    return {"state": state, "detail": detail, "model": _describe(model) if model else None, "result": result}


def _describe(model: StoredModel) -> Json:
    return {
        "name": model.name,
        "file_name": model.file_name,
        "element_count": model.element_count,
        "stored_at": to_datetime(model.stored_at),
    }


def _read_cases(tracker: Tracker, now: int) -> Cases:
    monitor, activities = tracker.monitor, tracker.read_names().activities
    ends = {number for number, it in activities.items() if tracker.stalls.is_end(monitor, number, it, now)}
    variants = []
    for variant_id, text, count in tracker.database.execute(_VARIANTS, (tracker.number,)).fetchall():
        steps = split_numbers(text)
        # A learned end may be one that other cases pass early on.
        has_ended = not ends.isdisjoint(steps if monitor.end_activities else steps[-1:])
        variants.append(Variant(str(variant_id), list(map(str, steps)), count, has_ended))
    named = {str(number): activity for number, activity in activities.items()}
    return Cases(named, variants, read_totals(tracker, now)["case_count"])


ROUTES: Final[Routes] = {
    "PUT monitors/{}/model": _put_model,
    "DELETE monitors/{}/model": _delete_model,
    "GET monitors/{}/comparison": _get_comparison,
}
