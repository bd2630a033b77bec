"""Conversion of OpenAPI schemas to strict JSON Schema."""

from __future__ import annotations

from typing import Any


def to_strict_schema(schema: Any) -> Any:
    """Return the schema with undocumented members forbidden, and OpenAPI 3.0's `nullable` converted to JSON Schema."""
    if isinstance(schema, list):
        return [to_strict_schema(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    plain = {name: to_strict_schema(value) for name, value in schema.items()}
    if plain.get("type") == "object" and "properties" in plain and "additionalProperties" not in plain:
        plain["additionalProperties"] = False
    if plain.pop("nullable", False):
        plain = {"anyOf": [plain, {"type": "null"}]}
    return plain
