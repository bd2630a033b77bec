"""Rewrites the OpenAPI document in the forms from which generators make working clients in typed languages.

It only changes how the document describes requests and responses. New routes need to do nothing for it.
"""

from __future__ import annotations

import re
from typing import Any

_Node = dict[str, Any]

_SCHEMAS = "#/components/schemas/"
_EMPTY_TEXT = {"type": "string", "maxLength": 0}
_NULL = {"$ref": f"{_SCHEMAS}NullEnum"}
# In Go, `NewPromotion` is also the name of the function that makes a `Promotion`.
RENAMED_SCHEMAS = {
    "NewCredentialShape": "CreatedCredentialShape",
    "NewPromotion": "PromotionCreation",
    "NewScimTokenShape": "CreatedScimTokenShape",
    "NewSecretShape": "CreatedSecretShape",
}


def suit_generators(result: _Node, **_: Any) -> _Node:
    """Return the rewritten document."""
    document: _Node = _rewrite(result)
    schemas = {RENAMED_SCHEMAS.get(name, name): it for name, it in document["components"]["schemas"].items()}
    schemas.pop("NullEnum", None)
    for name, schema in schemas.items():
        _name_constants(name, schema)
        _leave_collections_unset(schema)
    for operations in document["paths"].values():
        for operation in operations.values():
            _join_results(operation["responses"], schemas)
    for name, new_name in RENAMED_SCHEMAS.items():
        # Programs may refer to the released name. OpenAPI Generator skips an internal schema.
        if new_name in schemas:
            schemas[name] = schemas[new_name] | {"deprecated": True, "x-internal": True}
    document["components"]["schemas"] = dict(sorted(schemas.items()))
    return document


def _rewrite(node: Any) -> Any:
    if isinstance(node, list):
        return [_rewrite(item) for item in node]
    if not isinstance(node, dict):
        return node
    schema = {key: _rewrite(value) for key, value in node.items()}
    match schema:
        case {"$ref": str(target)} if new_name := RENAMED_SCHEMAS.get(target.removeprefix(_SCHEMAS)):
            schema["$ref"] = _SCHEMAS + new_name
        case {"type": "integer"}:
            # Without a format, Java reads 32 bits, and silently drops the others.
            schema["format"] = "int64"
        case {"type": "string", "format": "decimal"}:
            # Go would expect a number. The pattern still describes the text.
            del schema["format"]
        case {"oneOf": [text, other], **rest} if other == _EMPTY_TEXT:
            return rest | _allow_empty(text)
        case {"oneOf": [choices, other], **rest} if other == _NULL:
            return rest | {"allOf": [choices], "nullable": True}
    return schema


def _allow_empty(text: _Node) -> _Node:
    """A choice between two kinds of text would become a class, which a client sends as its description."""
    schema = {key: value for key, value in text.items() if key not in ("minLength", "format")}
    if not re.search(schema.get("pattern", ""), ""):
        schema["pattern"] = f"^$|{schema['pattern']}"
    return schema


def _name_constants(name: str, schema: _Node) -> None:
    """In Go, the constants of all enums share one namespace, so each begins with its enum's name."""
    if "enum" in schema:
        prefix = re.sub(r"\B(?=[A-Z])", "_", name.removesuffix("Enum"))
        schema["x-enum-varnames"] = [re.sub(r"\W+", "_", f"{prefix}_{value}").upper() for value in schema["enum"]]


def _leave_collections_unset(schema: _Node) -> None:
    """Java would send an optional list or map as an empty one, so that renaming a cluster removed its tags."""
    for name, member in schema.get("properties", {}).items():
        if member.get("type") in ("array", "object") and name not in schema.get("required", ()):
            # Only the generator reads this. The standard's `nullable` would promise that the server accepts null.
            member["x-nullable"] = True


def _join_results(responses: _Node, schemas: _Node) -> None:
    """Let the first status of success allow the bodies of all, because clients read every success as that one."""
    successes = (responses[status].get("content", {}) for status in sorted(responses) if status.startswith("2"))
    bodies = [content["application/json"] for content in successes if "application/json" in content]
    targets = list(dict.fromkeys(body["schema"]["$ref"] for body in bodies if "$ref" in body["schema"]))
    if len(targets) > 1:
        name = "Or".join(target.removeprefix(_SCHEMAS).removesuffix("Schema") for target in targets)
        schemas[name] = {"oneOf": [{"$ref": target} for target in targets], "x-by-status": True}
        bodies[0]["schema"] = {"$ref": _SCHEMAS + name}
