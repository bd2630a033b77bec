"""Describes the elements of an agent's subprocess as tools, and checks what a chat model asks of them."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.languages.bpmn.agent_settings import (
    CALL_RESULT_VARIABLE,
    CALL_VARIABLE,
    ELEMENTS_VARIABLE,
    GATEWAY_PROPERTY,
)
from flowplane_engine.languages.bpmn.connector_expressions import PLACEHOLDER
from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json, type_name
from flowplane_engine.view.connectors.errors import Unusable

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.agent.conversation import ToolCall

MAX_CALLS_PER_ANSWER: Final = 50
_JSON_TYPES: Final = {"context": "object", "list": "array"}


class _Parameter(msgspec.Struct):
    name: str
    description: str = ""
    type: str = ""
    schema: dict[str, Any] = {}
    options: dict[str, Any] = {}


class _Element(msgspec.Struct, rename="camel"):
    element_id: str
    element_name: str = ""
    documentation: str = ""
    properties: dict[str, str] = {}
    parameters: list[_Parameter] = []


class Tool(NamedTuple):
    """What the chat model is told about an element. `schema` is the JSON Schema of its arguments."""

    description: str
    schema: Json


class CallRefused(Exception):
    """A tool is not activated. The message is for the chat model."""


def read_tools(variables: Json) -> dict[str, Tool]:
    """Return the tools by their names, which are the ids of their elements. Raises `Unusable`."""
    try:
        elements = msgspec.convert(variables.get(ELEMENTS_VARIABLE), list[_Element])
    except msgspec.ValidationError:
        raise Unusable(f"The variable {ELEMENTS_VARIABLE} does not list the elements of a subprocess.") from None
    return {it.element_id: _describe(it) for it in elements if not it.properties.get(GATEWAY_PROPERTY)}


def _describe(element: _Element) -> Tool:
    properties: Json = {}
    required: dict[str, None] = {}
    for parameter in element.parameters:
        variable, _, name = parameter.name.partition(".")
        if variable != CALL_VARIABLE or name in ("", "_meta") or "." in name:
            raise Unusable(
                f"The tool {element.element_id} calls fromAi with {parameter.name}. "
                f"It needs a member of {CALL_VARIABLE}, such as {CALL_VARIABLE}.city."
            )
        # A model may use a parameter several times, and describe it once.
        schema = properties.setdefault(name, {"type": "string"})
        schema |= parameter.schema
        if parameter.type:
            schema["type"] = parameter.type
        if parameter.description:
            schema["description"] = parameter.description
        if parameter.options.get("required") is not False:
            required[name] = None
    description = element.documentation or element.element_name
    return Tool(description, {"type": "object", "properties": properties, "required": list(required)})


def decode_arguments(text: str) -> Json | None:
    """Return the arguments of a call, or None if they are not a JSON object."""
    with suppress(EvaluationError, RecursionError):
        if isinstance(arguments := decode_json((text.strip() or "{}").encode()), dict):
            return arguments
    return None


def plan_activation(call: ToolCall, tools: dict[str, Tool], secret_names: Collection[str]) -> Json:
    """Return the element that a call activates, with the declared arguments alone. Raises `CallRefused`."""
    tool = tools.get(call.name)
    if tool is None:
        raise CallRefused("There is no tool of this name.")
    given = decode_arguments(call.arguments)
    if given is None:
        raise CallRefused("The arguments must be a JSON object.")
    arguments = {name: it for name, it in given.items() if name in tool.schema["properties"] and it is not None}
    if fault := next(_list_faults(arguments, tool.schema, "arguments"), ""):
        raise CallRefused(fault)
    # A connector could take it for a placeholder of the model, and another vendor's runtime fills in every one.
    for text in _list_texts(arguments):
        if any(braced or bare in secret_names for braced, bare in PLACEHOLDER.findall(text)):
            raise CallRefused("The arguments must not have the placeholder of a secret.")
    arguments["_meta"] = {"id": call.id, "name": call.name}
    # Without its own variable, a tool that returns nothing would report the result of an outer agent's tool.
    return {"elementId": call.name, "variables": {CALL_VARIABLE: arguments, CALL_RESULT_VARIABLE: None}}


def _list_faults(value: Any, schema: Any, path: str) -> Iterator[str]:
    """Check the keywords that say which shape a value has. Any other keyword is only advice to the chat model."""
    if not isinstance(schema, dict):
        return
    kind = _JSON_TYPES.get(type_name(value), type_name(value))
    allowed = schema.get("type") or kind
    allowed = allowed if isinstance(allowed, list) else [allowed]
    if kind not in allowed and not (kind == "number" and "integer" in allowed and value == int(value)):
        yield f"The value of {path} must have the type {' or '.join(map(str, allowed))}."
    if isinstance(schema.get("enum"), list) and value not in schema["enum"]:
        yield f"The value of {path} must be one of {encode_json(schema['enum']).decode()}."
    if kind == "number" and type_name(schema.get("minimum")) == "number" and value < schema["minimum"]:
        yield f"The value of {path} must be at least {schema['minimum']}."
    if kind == "number" and type_name(schema.get("maximum")) == "number" and value > schema["maximum"]:
        yield f"The value of {path} must be at most {schema['maximum']}."
    if kind == "array":
        for index, item in enumerate(value):
            yield from _list_faults(item, schema.get("items"), f"{path}[{index}]")
    if kind == "object" and isinstance(schema.get("required"), list):
        yield from (f"The value of {path}.{name} is missing." for name in schema["required"] if str(name) not in value)
    if kind == "object" and isinstance(schema.get("properties"), dict):
        for name, item in value.items():
            yield from _list_faults(item, schema["properties"].get(name), f"{path}.{name}")


def _list_texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        yield from _list_texts([*value, *value.values()])
    elif isinstance(value, list):
        for item in value:
            yield from _list_texts(item)
