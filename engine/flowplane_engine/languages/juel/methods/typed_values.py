"""Reads a variable together with its type. That is how a model of Camunda 7 passes a File on."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.methods.table import define
from flowplane_engine.languages.juel.stored import Stored, load, type_of
from flowplane_engine.languages.juel.values import Owner, TypedValue

TYPED_GETTERS: Final = frozenset({"getVariableTyped", "getVariableLocalTyped"})


def _get_typed(run: Run, _: Owner, name: str, _deserializes: bool = True, *, is_local: bool = False) -> Any:
    """No value is serialized here, so the second argument changes nothing."""
    stored = run.find(name, is_local=is_local)
    if stored is None:
        return None
    return TypedValue(stored.json, stored.type or type_of(stored.json))


def _get_value(run: Run, typed: TypedValue) -> Any:
    if typed.stored_type == "File":
        raise EvaluationError("an expression cannot read the content of a File")
    return run.load(Stored(typed.json, typed.stored_type))


def _describe_file(member: str, _: Run, typed: TypedValue) -> Any:
    if typed.stored_type != "File":
        raise EvaluationError("only a File has a file name and a MIME type")
    reference = load(Stored(typed.json))
    metadata = reference.get("metadata") if isinstance(reference, dict) else None
    return (metadata.get(member) or None) if isinstance(metadata, dict) else None


define(
    "execution task",
    {
        "getVariableTyped(String)": _get_typed,
        "getVariableTyped(String, Boolean)": _get_typed,
        "getVariableLocalTyped(String)": partial(_get_typed, is_local=True),
        "getVariableLocalTyped(String, Boolean)": partial(_get_typed, is_local=True),
    },
)
define(
    "TypedValue",
    {
        "getValue()": _get_value,
        "getFilename()": partial(_describe_file, "fileName"),
        "getMimeType()": partial(_describe_file, "contentType"),
    },
)
