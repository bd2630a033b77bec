"""JSON body decoding for the REST API and the token endpoint."""

from __future__ import annotations

import json
from typing import Any

from rest_framework.exceptions import ParseError


def decode_json(raw: bytes) -> Any:
    """Decode a body, or raise `ParseError`. Accepts byte-order marks and UTF-16, which Windows tools write."""
    try:
        return json.loads(raw, parse_constant=_refuse_constant, object_pairs_hook=_refuse_repeats)
    except RecursionError as error:
        raise ParseError("The body is nested too deeply.") from error
    except UnicodeError as error:
        raise ParseError("The body is not valid UTF-8 text.") from error
    except json.JSONDecodeError as error:
        raise ParseError(f"The body is not valid JSON: {error}.{_advice(error)}") from error
    except ValueError as error:
        raise ParseError(f"The body is not valid JSON: {error}") from error


def _advice(error: json.JSONDecodeError) -> str:
    rest = error.doc[error.pos :]
    if rest.startswith("```"):
        return " Remove the Markdown fence around it."
    if rest.startswith(("//", "/*", "#")):
        return " Remove the comment: JSON does not allow comments."
    if rest.startswith(("'", "“", "„", "‘")):
        return " Use straight double quotes."
    if rest.startswith(("}", "]")) and error.doc[: error.pos].rstrip().endswith(","):
        return " Remove the comma before the closing bracket."
    return " Send one JSON object and nothing else."


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not a JSON number")


def _refuse_repeats(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for name, value in pairs:
        if name in members:
            raise ParseError(f"The member {json.dumps(name)} is given more than once.")
        members[name] = value
    return members
