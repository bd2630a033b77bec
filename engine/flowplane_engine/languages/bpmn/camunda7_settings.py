"""What an element of a Camunda 7 model has besides the fields that both dialects share."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

from flowplane_engine.languages.juel import JuelExpression

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

# The value of a parameter: a text, a list, a map as its keys and values, or null.
Value: TypeAlias = "JuelExpression | list[Value] | tuple[tuple[JuelExpression, Value], ...] | None"


class Parameter(NamedTuple):
    """An input or output parameter."""

    name: str
    value: Value


class Transfer(NamedTuple):
    """An `in` or `out` of a call activity. Its source is a variable's name, an expression, or None for all variables.

    With `is_local`, an `in` reads the call activity's own variables, and an `out` writes them.
    """

    source: str | JuelExpression | None
    target: str
    is_local: bool


class ErrorDefinition(NamedTuple):
    """The error that an external task throws if the condition holds when its worker completes or fails it."""

    condition: JuelExpression
    code: str


class FormField(NamedTuple):
    """A field of a generated form. `type` is the model's word, such as `long`."""

    id: str
    type: str
    default: JuelExpression | None
    constraints: Mapping[str, str]
    options: Sequence[str]


@dataclass(slots=True, eq=False)
class Settings:
    """The settings of one element.

    Attributes:
        is_scope: Camunda 7 gives it local variables. Those of any other element belong to the scope around it.
        starts_late: a token can reach its last step without its first, so its inputs and start listeners run then.
        listeners: by their events: `start` and `end`, and for a user task `create` and `complete`.
        flow_listeners: by the ids of its outgoing flows.
        expression: the whole work of a task or a throw event. Its value goes to the variable `result_name`.
        result_shape: the `mapDecisionResult` of a business rule task.
        code_name, message_name: the variables for the error or escalation that it catches.
        error_message: of the error that it throws.
        has_cardinality: the `items` of its loop give a number.
    """

    is_scope: bool = True
    starts_late: bool = False
    inputs: Sequence[Parameter] = ()
    outputs: Sequence[Parameter] = ()
    listeners: Mapping[str, Sequence[JuelExpression]] = field(default_factory=dict)
    flow_listeners: dict[str, Sequence[JuelExpression]] = field(default_factory=dict)
    expression: JuelExpression | None = None
    result_name: str = ""
    result_shape: str = ""
    passed: Sequence[Transfer] = ()
    returned: Sequence[Transfer] = ()
    business_key: JuelExpression | None = None
    fields: Sequence[FormField] = ()
    code_name: str = ""
    message_name: str = ""
    error_message: JuelExpression | None = None
    error_definitions: Sequence[ErrorDefinition] = ()
    has_cardinality: bool = False


def write_value(value: Value) -> str:
    """Return a text that is equal for equal values."""
    if isinstance(value, JuelExpression):
        return repr(value.text)
    if isinstance(value, list):
        return f"[{', '.join(map(write_value, value))}]"
    if value is None:
        return "null"
    entries = (f"{key.text!r}: {write_value(item)}" for key, item in value)
    return f"{{{', '.join(entries)}}}"
