"""The syntax tree of an expression: what the parser makes and the compiler reads."""

from __future__ import annotations

from dataclasses import dataclass, fields
from typing import Any


@dataclass(slots=True)
class Node:
    """A part of an expression, with its text for explanations."""

    source: str


@dataclass(slots=True)
class Literal(Node):
    """A number, string, boolean, date, time, duration or null."""

    value: Any


@dataclass(slots=True)
class Name(Node):
    """A variable, or something that the expression itself defines."""

    name: str


@dataclass(slots=True)
class Operation(Node):
    """A calculation, comparison, `and` or `or`."""

    operator: str
    left: Node
    right: Node


@dataclass(slots=True)
class Negation(Node):
    """A minus before a value."""

    operand: Node


@dataclass(slots=True)
class Between(Node):
    """`value between low and high`."""

    value: Node
    low: Node
    high: Node


@dataclass(slots=True)
class Membership(Node):
    """`value in test`."""

    value: Node
    test: Node


@dataclass(slots=True)
class TestList(Node):
    """Several tests in parentheses, of which one is enough."""

    tests: list[Node]


@dataclass(slots=True)
class Comparison(Node):
    """A test with one side, such as `< 5`."""

    operator: str
    operand: Node


@dataclass(slots=True)
class Type(Node):
    """A type such as `list<number>`, `context<a: string>` or `function<number> -> string`."""

    name: str
    arguments: dict[str, Type]


@dataclass(slots=True)
class InstanceOf(Node):
    """`value instance of type`."""

    value: Node
    type: Type


@dataclass(slots=True)
class Property(Node):
    """`subject.name`."""

    subject: Node
    name: str


@dataclass(slots=True)
class Filter(Node):
    """`subject[condition]`, or an item by its position."""

    subject: Node
    condition: Node


@dataclass(slots=True)
class Call(Node):
    """A function with its arguments; either all have names or none."""

    function: Node
    arguments: list[Node]
    names: list[str]


@dataclass(slots=True)
class Conditional(Node):
    """`if condition then first else second`."""

    condition: Node
    first: Node
    second: Node


@dataclass(slots=True)
class Loop(Node):
    """`for`, `some` or `every`, with a name and a source for each variable."""

    kind: str
    sources: list[tuple[str, Node]]
    body: Node


@dataclass(slots=True)
class FunctionDefinition(Node):
    """`function(parameters) body`."""

    parameters: list[tuple[str, Type | None]]
    body: Node


@dataclass(slots=True)
class ListLiteral(Node):
    """`[first, second]`."""

    items: list[Node]


@dataclass(slots=True)
class ContextLiteral(Node):
    """`{key: value}`."""

    entries: dict[str, Node]


@dataclass(slots=True)
class RangeLiteral(Node):
    """`[low..high]` with included or excluded ends; without brackets, as loops have it, it may run backwards."""

    low: Node
    high: Node
    low_included: bool
    high_included: bool
    is_bare: bool


def list_children(node: Node) -> list[Node]:
    """Return the parts of which a node consists, in the order of the text."""
    return [child for field in fields(node) for child in _list_nodes(getattr(node, field.name))]


def _list_nodes(value: object) -> list[Node]:
    if isinstance(value, Node):
        return [value]
    if isinstance(value, dict):
        return list(value.values())
    if isinstance(value, list | tuple):
        return [node for item in value for node in _list_nodes(item)]
    return []
