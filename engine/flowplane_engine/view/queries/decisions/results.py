"""The evaluations that the history has."""

from __future__ import annotations

from typing import Final

import msgspec

from flowplane_engine.core.partitioning import MAX_PARTITIONS
from flowplane_engine.core.records.decision_records import MAX_VALUE_BYTES, Cell, RecordedDecision
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import Page
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.business_keys import show_business_keys
from flowplane_engine.view.queries.decisions import schemas
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.merges import (
    merge_pages,
)
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.stalls.incident_advice import advise

FIRST_DECISIONS: Final = Since("1.7.0", "shows no decisions or their results")
_STATE: Final = "iif(failure IS NULL, 'evaluated', 'failed')"
_RESULT: Final = f"""
SELECT evaluation AS key, root_decision AS root_decision_key, decision AS decision_key, id AS decision_id,
    coalesce(nullif(name, ''), id) AS name, version, instance AS instance_key, owner AS element_key, evaluated_at,
    {_STATE} AS state, substr(result, 1, 200) AS result FROM decision_instances"""
_STEPS: Final = """
SELECT failure, inputs, rules, decision, id, name, version, is_table, result FROM decision_instances
WHERE evaluation = ? ORDER BY number"""

route = Router[ViewRequest](FIRST_DECISIONS)


@route("GET", "decision-results", may_scan=True, merge=merge_pages)
def list_decision_results(request: ViewRequest, query: schemas.DecisionResultQuery) -> Page[schemas.DecisionResult]:
    """List the results of decisions."""
    listing = Listing("decision_instances", ("evaluated_at", "rowid"), is_descending=True)
    row = "?"
    if request.is_part:
        # Each cell numbers its own rows, but a position must be unique in the cluster.
        listing.order = "evaluated_at", f"rowid * {MAX_PARTITIONS} + {request.view.cells.own - 1}"
        row = f"? / {MAX_PARTITIONS}"
    if not query.decision:
        listing.require("(decision = root_decision OR failure NOT NULL)")
    listing.filter("id = ?", query.decision)
    listing.filter_any(_STATE, query.state)
    listing.filter_time("evaluated_at", query.evaluated_after, query.evaluated_before)
    listing.filter("instance = ?", query.instance)
    if query.step is not None:
        listing.require(
            "owner = ? AND instance = (SELECT instance FROM elements WHERE key = ?)", query.step, query.step
        )
    found = listing.read(request.database, query, f"{_RESULT} WHERE rowid = {row}")
    show_business_keys(request, found["items"])
    if not request.may(Scope.READ_VARIABLES):
        found["items"] = [it | {"result": None} for it in found["items"]]
    return found


@route("GET", "decision-results/{result_key}", needs=Scope.READ_VARIABLES, spread=Spread.BY_KEY)
def get_decision_result(request: ViewRequest) -> schemas.DecisionResultDetail:
    """Read a decision's result, with its inputs and matched rules."""
    if not (rows := request.database.execute(_STEPS, (request.key,)).fetchall()):
        raise not_found(f"The history has no decision result {request.key}. It may have been deleted.")
    steps = [RecordedDecision(*(*row[3:], *map(msgspec.json.decode, row[1:3]))) for row in rows]
    results: list[schemas.DecisionResult] = read_rows(
        request.database, f"{_RESULT} WHERE evaluation = ? ORDER BY number DESC LIMIT 1", (request.key,)
    )
    return {**results[0], **describe_outcome(steps, rows[-1][0])}


def describe_outcome(steps: list[RecordedDecision], failure: str | None) -> schemas.DecisionOutcome:
    """Describe an evaluation, whether it is stored or only tried."""
    return {
        "steps": [
            {
                "decision_key": str(it.key),
                "name": it.name or it.id,
                "result": it.result,
                "inputs": _describe_cells(it.inputs),
                "matches": [{"number": number, "outputs": _describe_cells(cells)} for _, number, cells in it.rules],
            }
            for it in steps
        ],
        "failure": failure or None,
        "advice": advise("evaluation", failure) if failure else None,
        "is_large": len(msgspec.json.encode(steps)) >= MAX_VALUE_BYTES,
    }


def _describe_cells(cells: list[Cell]) -> list[schemas.DecisionValue]:
    return [{"label": label, "value": value} for _, label, value in cells]
