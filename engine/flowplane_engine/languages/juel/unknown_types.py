"""Stand-ins for types that a replay does not know.

Copies of a variable keep its stand-in as they keep any type. Each other use counts in `CHANCE.read_unknown_types`,
unless this module says that its result is the same for each type that the value may have had.
"""

from __future__ import annotations

from typing import Final

from flowplane_engine.languages.juel.syntax import Kind, Node

ANY_TYPE: Final = "Object:?"
# A Short, an Integer or a Long.
ANY_WHOLE: Final = "Object:?whole"
# A Double or a BigDecimal.
ANY_FRACTION: Final = "Object:?fraction"

_ORDERING: Final = frozenset({"<", "<=", ">", ">="})
# The operators that treat all types of a stand-in alike.
UNKNOWN_TYPES: Final[dict[str, frozenset[str]]] = {
    ANY_TYPE: frozenset(),
    ANY_WHOLE: _ORDERING | {"==", "!=", "+", "-", "*", "/", "%"},
    ANY_FRACTION: _ORDERING,
}
_GETTERS: Final = ("getVariable", "getVariableLocal")


def may_depend_on_type(node: Node, name: str, stand_in: str, parent: Node | None = None) -> bool:
    """Return whether the result of an expression may depend on the type that a variable really has."""
    if _may_read(node, name):
        if parent is None or parent.kind is Kind.TEMPLATE:
            is_alike = stand_in == ANY_WHOLE
        else:
            is_alike = parent.kind is Kind.BINARY and parent.value in UNKNOWN_TYPES[stand_in]
        if not is_alike:
            return True
    return any(may_depend_on_type(part, name, stand_in, node) for part in node.parts)


def _may_read(node: Node, name: str) -> bool:
    if node.kind is Kind.METHOD and node.value in _GETTERS:
        argument = node.parts[-1]
        return argument.kind is not Kind.LITERAL or str(argument.value) == name
    return node.kind is Kind.NAME and node.value == name
