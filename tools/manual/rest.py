"""The REST API's routes and objects, from its OpenAPI document."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from typing import Any

from drf_spectacular.generators import SchemaGenerator

from tools.manual.markup import code, plain, table

_Node = dict[str, Any]


@cache
def load_document() -> Any:
    """Return the OpenAPI document."""
    return SchemaGenerator().get_schema(public=True)  # type: ignore[no-untyped-call]


def describe_routes() -> Iterator[str]:
    """Yield the page of routes, by their tags."""
    yield "# REST API routes"
    yield (
        "[Managing clusters by REST](../run/api.md) explains tokens, lists and headers. An engine serves the routes "
        "under *View* [itself](../run/view-api.md) too, below `/view/v1`."
    )
    sections: dict[str, list[str]] = defaultdict(list)
    for path, operations in load_document()["paths"].items():
        for method, operation in operations.items():
            sections[operation["tags"][0]] += _describe_operation(f"{method.upper()} {path}", operation)
    for tag, blocks in sorted(sections.items()):
        yield f"## {tag.replace('-', ' ').capitalize().replace('Api', 'API')}"
        yield from blocks


def _describe_operation(route: str, operation: _Node) -> Iterator[str]:
    yield f"### {operation.get('summary', route)}"
    yield code(route)
    yield _meaning(operation)
    rows = [
        (f"{each['in']} {code(each['name'])}", _type_name(each["schema"]), _meaning(each))
        for each in operation.get("parameters", ())
        if each["in"] != "path" and each["name"] not in ("X-Organization", "If-None-Match")
    ]
    bodies = {"body": operation["requestBody"]} if "requestBody" in operation else {}
    bodies |= {f"response {status}": body for status, body in operation["responses"].items() if status < "300"}
    for name, body in bodies.items():
        contents = body.get("content", {}).items()
        types = (_type_name(each["schema"]) if "json" in media else code(media) for media, each in contents)
        rows.append((name, " or ".join(types), _meaning(body)))
    yield table(("part", "type", "meaning"), rows)


def describe_schemas() -> Iterator[str]:
    """Yield the page of request and response bodies."""
    yield "# REST API objects"
    yield "These are the bodies of [the routes](rest-api.md). Bold fields are always present, or required."
    for name, schema in load_document()["components"]["schemas"].items():
        if "properties" not in schema:
            continue
        yield f"## {name}"
        yield _meaning(schema)
        required = schema.get("required", ())
        yield table(
            ("field", "type", "meaning"),
            (
                (f"**`{field}`**" if field in required else code(field), _type_name(each), _meaning(each))
                for field, each in schema["properties"].items()
            ),
        )


def _meaning(node: _Node) -> str:
    # The type already lists the choices that drf-spectacular appends.
    return plain(re.sub(r"^\* `.*", "", str(node.get("description", "")), flags=re.MULTILINE).strip())


def _type_name(schema: _Node) -> str:
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        target = load_document()["components"]["schemas"][name]
        text = f"[{name}](rest-schemas.md#{name.lower()})" if "properties" in target else _type_name(target)
    elif "x-by-status" in schema:  # the other choices have rows of their own
        text = _type_name(schema["oneOf"][0])
    elif choices := schema.get("oneOf") or schema.get("anyOf") or schema.get("allOf"):
        text = " or ".join(dict.fromkeys(map(_type_name, choices)))
    elif "enum" in schema:
        text = code(*({None: "null", "": '""'}.get(value, value) for value in schema["enum"]))
    else:
        kind = schema.get("type", "any")
        text = kind if isinstance(kind, str) else " or ".join(kind)
        text = text.replace("string", schema.get("format", "string"))
        if "items" in schema:
            text = text.replace("array", f"list of {_type_name(schema['items'])}")
    return f"{text} or null" if schema.get("nullable") else text
