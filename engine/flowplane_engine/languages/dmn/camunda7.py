"""Decisions as Camunda 7 sees them: a result is a list of rows, whose values have the types of their columns."""

from __future__ import annotations

import re
from contextlib import suppress
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.bpmn.assignments import read_time
from flowplane_engine.languages.dmn.model import Aggregation, HitPolicy, Table
from flowplane_engine.languages.feel import EvaluationError, as_text, encode_json, parse_temporal, type_name
from flowplane_engine.languages.juel import Stored, type_of
from flowplane_engine.languages.variable_json import join
from flowplane_engine.languages.variable_types import fits_type

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.languages.dmn.results import EvaluatedDecision, Evaluation

# The formula of an empty output cell. Camunda 7 leaves it out of its row, unlike a cell that says null.
EMPTY_CELL: Final = "= null"

_TYPES: Final = ("string", "boolean", "integer", "long", "double", "date")
_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,30}(\.[0-9]{1,30})?([eE][-+]?[0-9]{1,2})?")
_LIST: Final = "Object:java.util.ArrayList"
_POLICIES_WITH_LISTS: Final = (HitPolicy.COLLECT, HitPolicy.RULE_ORDER, HitPolicy.OUTPUT_ORDER)


def convert(value: Any, type_ref: str) -> Any:
    """Return a value in the type of its column. Raises `EvaluationError`."""
    if value is None or type_ref not in _TYPES:
        return value
    text = as_text(value)
    if type_ref == "string":
        return text
    if type_ref == "boolean" and text.lower() in ("true", "false"):
        return text.lower() == "true"
    if type_ref == "date" and "T" in text:
        with suppress(ValueError):
            return _read_date(text)
    if type_ref == "double" and (type_name(value) == "number" or _NUMBER.fullmatch(text)):
        return Decimal(text)
    if type_ref in ("integer", "long") and _NUMBER.fullmatch(text) and fits_type(text.encode(), type_ref.title()):
        return int(text)
    raise EvaluationError(f"{text[:100]!r} is no value of the type {type_ref}")


def _read_date(text: str) -> Any:
    """Tables compare a Date with times that have no zone."""
    return parse_temporal(read_time(text).removesuffix("Z"))


def read_dates(variables: Mapping[str, Any], types: Mapping[str, str]) -> dict[str, Any]:
    """Return the variables for a decision, in which each Date is a date and time of FEEL."""
    values = dict(variables)
    for name, variable_type in types.items():
        if variable_type == "Date" and isinstance(values.get(name), str):
            with suppress(ValueError):
                values[name] = _read_date(values[name])
    return values


def _list_cells(found: EvaluatedDecision) -> list[dict[str, tuple[Any, str]]]:
    """Return the rows of a result, with the value and the declared type for each name."""
    decision = found.decision
    table = decision.logic
    if not isinstance(table, Table):
        return [{decision.variable: (found.result, decision.type_ref)}]
    first = table.outputs[0]
    if table.aggregation is Aggregation.COUNT:
        return [{first.name: (found.result, "integer")}]
    if found.result is None and (table.aggregation or not found.matches):
        return [{}] if found.matches else []
    if table.aggregation or not found.matches:
        # Without a match, these are the default outputs of a Camunda 8 table.
        values = found.result if len(table.outputs) > 1 else {first.name: found.result}
        return [{name: (value, first.type_ref) for name, value in values.items()}]
    rows = []
    for rule, results in found.matches:
        cells = zip(table.outputs, results, rule.result_texts, strict=False)
        rows.append({column.name: (value, column.type_ref) for column, value, text in cells if text != EMPTY_CELL})
    if table.hit_policy is HitPolicy.ANY:
        return rows[:1]
    return rows


def name_results(found: EvaluatedDecision) -> dict[str, Any]:
    """Return the variables that a result gives to the decisions which require it: one for each output column."""
    columns: dict[str, list[Any]] = {}
    for row in _list_cells(found):
        for name, (value, _) in row.items():
            columns.setdefault(name, []).append(value)
    table = found.decision.logic
    if isinstance(table, Table) and not table.aggregation and table.hit_policy in _POLICIES_WITH_LISTS:
        return columns
    return {name: values[0] for name, values in columns.items()}


def list_rows(evaluation: Evaluation) -> list[dict[str, Stored]]:
    """Return the result list of a successful evaluation."""
    return [{name: _store(*cell) for name, cell in row.items()} for row in _list_cells(evaluation.decisions[-1])]


def _store(value: Any, type_ref: str) -> Stored:
    if type_name(value) == "date and time":
        with suppress(ValueError):
            return Stored(join(read_time(as_text(value))), "Date")
    json = encode_json(value)
    if type_ref == "double" and json.lstrip(b"-").isdigit():
        json += b".0"
    if value is not None and type_ref in _TYPES and fits_type(json, type_ref.title()):
        return Stored(json, type_ref.title())
    if type_of(json) == "Integer":
        return Stored(json, "Long")
    return Stored(json, type_of(json))


def shape_result(evaluation: Evaluation, shape: str) -> Stored:
    """Return the value of a business rule task's result variable. Raises `EvaluationError`."""
    rows = list_rows(evaluation)
    names = {name for row in rows for name in row}
    if shape.startswith("single") and len(rows) > 1:
        raise EvaluationError(f"The decision gave {len(rows):,} rows, but {shape} takes one. Use resultList.")
    if shape in ("singleEntry", "collectEntries") and len(names) > 1:
        raise EvaluationError(f"The decision gave {len(names):,} outputs, but {shape} takes one. Use resultList.")
    entries = [entry for row in rows for entry in row.values()]
    plain = [{name: msgspec.Raw(entry.json) for name, entry in row.items()} for row in rows]
    if shape == "resultList":
        return Stored(join(plain), _LIST)
    if shape == "collectEntries":
        return Stored(join([msgspec.Raw(entry.json) for entry in entries]), _LIST)
    if shape == "singleResult" and rows:
        return Stored(join(plain[0]), "Object:java.util.HashMap")
    return next(iter(entries), Stored(b"null", "Null"))
