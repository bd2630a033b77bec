"""Deployed decisions. The history has their names, and gets their files from its node."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.flow.evaluation_recorder import EvaluationRecorder
from flowplane_engine.languages.dmn.evaluation import evaluate, list_in_order
from flowplane_engine.languages.dmn.model import Table
from flowplane_engine.languages.dmn.outline import list_knowledge, list_variables, write_cells, write_logic
from flowplane_engine.languages.dmn.reader import restore_file
from flowplane_engine.languages.feel import Context, EvaluationError, decode_json
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Json, Page
from flowplane_engine.view.history.definitions import is_camunda7
from flowplane_engine.view.history.deployments import read_time_zone
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.decisions import schemas
from flowplane_engine.view.queries.decisions.results import FIRST_DECISIONS, describe_outcome
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.merges import (
    combine,
    find_latest_time,
    merge_pages,
)
from flowplane_engine.view.queries.request import ViewRequest, not_found

if TYPE_CHECKING:
    from flowplane_engine.languages.dmn.model import Decision, Logic

_LATEST: Final = "(SELECT key FROM decisions WHERE id = d.id ORDER BY version DESC LIMIT 1)"
_VERSION: Final = f"""
SELECT d.key AS decision_key, d.id AS decision_id, coalesce(nullif(d.name, ''), d.id) AS name, d.version,
    {_LATEST} AS latest_key, f.key AS resource_key, f.resource_name AS file_name,
    (SELECT max(evaluated_at) FROM decision_instances WHERE id = d.id) AS last_evaluated_at
FROM decisions d JOIN decision_files f ON f.key = d.file WHERE d.key = ?"""

route = Router[ViewRequest](FIRST_DECISIONS)


@route("GET", "decisions", may_scan=True, merge=partial(merge_pages, last_evaluated_at=find_latest_time))
def list_decisions(request: ViewRequest, query: schemas.DecisionQuery) -> Page[schemas.DecisionVersion]:
    """List the latest version of each decision."""
    listing = Listing("decisions d", ("key", "key"), is_descending=True)
    listing.filter("id = ?", query.decision)
    listing.require("1" if query.decision else f"key = {_LATEST}")
    return listing.read(request.database, query, _VERSION)


def _merge_details(_request: ViewRequest, parts: list[Json]) -> Any:
    return combine(parts, last_evaluated_at=find_latest_time)


@route("GET", "decisions/{decision_key}", merge=_merge_details)
async def get_decision(request: ViewRequest) -> schemas.DecisionDetail:
    """Read a decision's table or expression."""
    version, decision = await _load(request)
    decisions = list_in_order(decision)[::-1]
    parts = [_describe_logic(str(it.key), it.name or it.id, it.logic) for it in decisions]
    for model, name in list_knowledge(decisions).items():
        parts.append(_describe_logic(None, f"{name}({', '.join(model.function.parameters)})", model.function.body))
    return {**version, "parts": parts, "variables": list_variables(decisions)}


@route("POST", "decisions/{decision_key}/try", credential_needs=Scope.READ, audit_name=None, spread=Spread.FIRST_CELL)
async def try_decision(request: ViewRequest, body: schemas.DecisionInputs) -> schemas.DecisionOutcome:
    """Try a decision.

    The log and the history keep neither the inputs nor the result.
    """
    try:
        variables = decode_json(bytes(body.variables))
        if isinstance(variables, str):
            variables = decode_json(variables.encode())
    except EvaluationError as error:
        raise Refused(f"The variables are not valid: {error}.") from None
    if not isinstance(variables, dict):
        raise Refused("The variables must be a JSON object.")
    _, decision = await _load(request)
    platform = request.view.follower.cluster_variables.platform
    context = Context(variables, request.now, platform, read_time_zone(request.database))
    record = EvaluationRecorder().record(0, decision, evaluate(decision, context))
    return describe_outcome(record.decisions, record.failure)


async def _load(request: ViewRequest) -> tuple[schemas.DecisionVersion, Decision]:
    if not (found := read_rows(request.database, _VERSION, (request.key,))):
        raise not_found(f"No decision with the key {request.key} is deployed.")
    file_key = int(found[0]["resource_key"])
    keys = dict(request.database.execute("SELECT id, key FROM decisions WHERE file = ?", (file_key,)))
    xml = await request.view.node.fetch(commands.read_decision_file(file_key))
    decisions = restore_file(xml, is_camunda7=is_camunda7(request.database, file_key)).decisions
    for decision in decisions:
        decision.key = keys[decision.id]
    return found[0], next(it for it in decisions if it.key == request.key)


def _describe_logic(key: str | None, name: str, logic: Logic) -> schemas.DecisionLogic:
    if not isinstance(logic, Table):
        return {"decision_key": key, "name": name, "table": None, "expression": write_logic(logic)}
    table: schemas.DecisionTable = {
        "hit_policy": logic.hit_policy,
        "aggregation": logic.aggregation,
        "inputs": [{"label": it.label, "expression": write_logic(it.expression)} for it in logic.inputs],
        "outputs": [
            {"label": it.label, "expression": write_logic(it.default) if it.default else ""} for it in logic.outputs
        ],
        "rules": [{"conditions": left, "results": right} for left, right in map(write_cells, logic.rules)],
    }
    return {"decision_key": key, "name": name, "table": table, "expression": ""}
