"""Variables' values, which the view and the forms hold as JSON text."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import Any, NoReturn

from console.labels import count_of
from console.workflows.page import Json

_MAX_SHORT_LENGTH = 60


class InexactNumber(ValueError):
    """A number has more digits than would reach the engine."""


def parse_value(text: str) -> Any:
    """Return the value of a JSON text. Raises `ValueError`."""
    try:
        return json.loads(text, parse_float=_parse_float, parse_constant=_refuse_constant)
    except RecursionError, ArithmeticError:
        raise ValueError from None


def present_value(variable: Json) -> Json:
    """Return a variable with its `text`, and a `summary` if that is too long to show at once."""
    text, summary = variable["value"], ""
    if len(text) > _MAX_SHORT_LENGTH:
        summary = f"{text[: _MAX_SHORT_LENGTH // 2]}…"
        try:
            value = parse_value(text)
        except ValueError:
            value = None
        if isinstance(value, list | dict):
            summary = count_of(len(value), "item" if isinstance(value, list) else "field")
            # A lone surrogate is valid in JSON, but not in a page.
            text = json.dumps(value, indent=2, ensure_ascii=False).encode(errors="backslashreplace").decode()
    return variable | {"text": text, "summary": summary}


def _parse_float(text: str) -> float:
    if Decimal(text) != Decimal(repr(float(text))):
        raise InexactNumber
    return float(text)


def _refuse_constant(text: str) -> NoReturn:
    raise ValueError(text)
