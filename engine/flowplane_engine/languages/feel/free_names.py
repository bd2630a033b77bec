"""Finds the names that a part of an expression reads, and does not define itself."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.feel import syntax

if TYPE_CHECKING:
    from collections.abc import Iterator


def has_dependent_sources(loop: syntax.Loop) -> bool:
    """Return whether a source of a loop reads or repeats the variable of an earlier one."""
    earlier: set[str] = set()
    for name, source in loop.sources:
        if earlier and (name in earlier or not earlier.isdisjoint(find_free_names(source, frozenset()))):
            return True
        earlier.add(name)
    return False


def find_free_names(part: object, defined: frozenset[str]) -> Iterator[str]:
    """Yield the names that a node, or a list of nodes, reads from outside, except those that are `defined`."""
    match part:
        case syntax.Name() if part.name not in defined:
            yield part.name
        case syntax.Call(function=syntax.Name()):
            yield from find_free_names(part.arguments, defined)
        case syntax.Filter():
            yield from find_free_names(part.subject, defined)
            yield from find_free_names(part.condition, defined | {"item"})
        case syntax.Loop():
            for name, source in part.sources:
                yield from find_free_names(source, defined)
                defined |= {name}
            yield from find_free_names(part.body, defined)
        case syntax.FunctionDefinition():
            yield from find_free_names(part.body, defined | {name for name, _ in part.parameters})
        case syntax.ContextLiteral():
            for name, value in part.entries.items():
                yield from find_free_names(value, defined)
                defined |= {name}
        case syntax.Node():
            yield from find_free_names(syntax.list_children(part), defined)
        case list():
            for item in part:
                yield from find_free_names(item, defined)
