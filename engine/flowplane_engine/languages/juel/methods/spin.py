"""The functions and methods of Camunda's library Spin that read JSON."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Any, Final

import msgspec

from flowplane_engine.languages.feel import EvaluationError, encode_json
from flowplane_engine.languages.juel.big_numbers import strip_zeros
from flowplane_engine.languages.juel.coercion import write_double
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.java_times import JavaTime, write_numbers
from flowplane_engine.languages.juel.methods.table import FUNCTIONS, define
from flowplane_engine.languages.juel.moments import to_millis
from flowplane_engine.languages.juel.stored import to_plain
from flowplane_engine.languages.juel.values import (
    SPIN_LIST,
    Date,
    Float,
    Json,
    JsonQuery,
    TypedList,
    TypedMap,
    is_number,
    name_type,
)

_STEP: Final = re.compile(r"\.(?P<name>[\w-]+)|\['(?P<quoted>[^'\\]+)'\]|\[(?P<index>[0-9]{1,9})\]")


def read_path(path: str) -> list[str | int]:
    """Return the names and indexes of a JSON path that leads to one value."""
    if not path.startswith("$") or _STEP.sub("", path) != "$":
        raise EvaluationError("a JSON path can only have names and indexes, as in $.orders[0].id")
    return [step["name"] or step["quoted"] or int(step["index"]) for step in _STEP.finditer(path)]


def _parse(run: Run, _: None, value: Any) -> Json:
    if isinstance(value, Json):
        return value
    if value is None:
        raise EvaluationError("Spin cannot read null")
    if type(value) is not str:
        # Camunda 7 lets only JSON() do this. Here, S() needs it too, since other interfaces send JSON without a type.
        tree = _to_tree(value)
        run.context.spend(0, len(encode_json(tree)))
        return Json(tree)
    run.context.spend(0, len(value))
    try:
        return Json(msgspec.json.decode(value))
    except msgspec.DecodeError as error:
        raise EvaluationError(f"Spin reads only JSON here: {error}") from None


def _to_tree(value: Any) -> Any:
    """Return what Spin makes of a value with its default settings."""
    match value:
        case Date():
            return to_millis(value.moment)
        case JavaTime():
            return _to_tree(write_numbers(value))
        case Decimal():
            return strip_zeros(value)
        case Float():
            return float(write_double(value))
        case TypedList():
            return [_to_tree(item) for item in value]
        case TypedMap():
            return {str(key): _to_tree(item) for key, item in value.items()}
    return to_plain(value)


def _require(node: Json | JsonQuery, description: str, *types: type) -> Any:
    if type(node.value) not in types:
        raise EvaluationError(f"this JSON value has the type {name_type(node.value)}, and is not {description}")
    return node.value


def _step_into(value: Any, key: str | int) -> Any:
    if type(value) is dict and key in value:
        return value[key]
    if type(value) is list and type(key) is int and key < len(value):
        return value[key]
    raise EvaluationError(f"this JSON value has no property {str(key)[:100]!r}")


def _query(run: Run, node: Json, path: str) -> JsonQuery:
    run.context.spend(len(path))
    value = node.value
    for key in read_path(path):
        value = _step_into(value, key)
    return JsonQuery(value)


def _list_elements(run: Run, node: Json | JsonQuery) -> list[Json]:
    items = _require(node, "an array", list)
    run.context.spend(len(items))
    return TypedList([Json(item) for item in items], SPIN_LIST)


def _list_fields(run: Run, node: Json) -> list[str]:
    container = _require(node, "an object", dict, list)
    run.context.spend(len(container))
    return list(container) if type(container) is dict else []


define(FUNCTIONS, {"S(Object)": _parse, "JSON(Object)": _parse})
define(
    "Json JsonQuery",
    {
        "stringValue()": lambda _, node: _require(node, "a string", str),
        "numberValue()": lambda _, node: _require(node, "a number", int, float, Decimal),
        "boolValue()": lambda _, node: _require(node, "a boolean", bool),
    },
)
define("JsonQuery", {"element()": lambda _, query: Json(query.value), "elementList()": _list_elements})
define(
    "Json",
    {
        "prop(String)": lambda _, node, name: Json(_step_into(node.value, name)),
        "hasProp(String)": lambda _, node, name: type(node.value) is dict and name in node.value,
        "value()": lambda _, node: _require(node, "a simple value", str, int, float, Decimal, bool, type(None)),
        "elements()": _list_elements,
        "fieldNames()": _list_fields,
        "jsonPath(String)": _query,
        "isObject()": lambda _, node: type(node.value) is dict,
        "isArray()": lambda _, node: type(node.value) is list,
        "isValue()": lambda _, node: type(node.value) not in (dict, list),
        "isString()": lambda _, node: type(node.value) is str,
        "isNumber()": lambda _, node: is_number(node.value),
        "isBoolean()": lambda _, node: type(node.value) is bool,
        "isNull()": lambda _, node: node.value is None,
    },
)
