"""Finds where a model puts secrets into a job's variables.

The engine evaluates the mappings, so a job's placeholders may as well come from an instance's data. Only those at
these places are filled.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final, TypeAlias

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.connector_expressions import list_parts, list_secrets
from flowplane_engine.languages.feel import FeelSyntaxError, syntax
from flowplane_engine.languages.feel.parser import Parser

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.languages.bpmn.document import XmlElement

# Names of properties and positions in lists. None is any position.
ValuePath: TypeAlias = tuple[str | int | None, ...]
# How often a secret may appear at or below a path.
Places: TypeAlias = Counter[tuple[ValuePath, str]]
_Variables: TypeAlias = dict[str, Places]
# Each mapping could double them.
_MAX_PLACES: Final = 200


def find_shared_places(process: XmlElement) -> _Variables:
    """Return the variables in which outputs and scripts prepare placeholders for later tasks."""
    variables: _Variables = {}
    _apply(process.iter(f"{document.ZEEBE}output", f"{document.ZEEBE}script"), variables)
    return variables


def find_places(task: XmlElement, shared: _Variables) -> Places:
    """Return the places in a task's variables."""
    variables = dict(shared)
    for xml in (*reversed(list(task.iterancestors())), task):
        _apply(document.extensions(xml, "ioMapping", "input"), variables, replaces=True)
    return _join(_below((name,), places) for name, places in variables.items())


def _apply(mappings: Iterable[XmlElement], variables: _Variables, *, replaces: bool = False) -> None:
    for mapping in mappings:
        name, *path = (document.attribute(mapping, "target") or document.attribute(mapping, "resultVariable")).split(
            "."
        )
        text = document.attribute(mapping, "source") or document.attribute(mapping, "expression")
        places: Places = Counter()
        if not text.startswith("="):
            places = _in_text(text)
        elif variables or "secrets." in text:
            with suppress(FeelSyntaxError, RecursionError):
                places = _find(Parser(text[1:]).parse(), variables)
        earlier = variables.pop(name, Counter())
        if places := _below(tuple(path), places) | (Counter() if replaces and not path else earlier):
            variables[name] = _join([places])


def _find(node: syntax.Node, variables: _Variables) -> Places:
    places: Places
    match node:
        case syntax.Literal(value=str()):
            places = _in_text(node.value)
        case syntax.Name():
            places = variables.get(node.name, Counter())
        case syntax.Property():
            found = _find(node.subject, variables).items()
            places = Counter({(path[1:], name): n for (path, name), n in found if path[:1] in ((), (node.name,))})
        case syntax.Conditional():
            places = _find(node.first, variables) | _find(node.second, variables)
        case syntax.ListLiteral():
            places = _join(_below((index,), _find(it, variables)) for index, it in enumerate(node.items))
        case syntax.Loop(kind="for"):
            own = {name: _flatten([_find(source, variables)]) for name, source in node.sources}
            places = _below((None,), _find(node.body, variables | own))
        case syntax.ContextLiteral():
            inner = dict(variables)
            for key, entry in node.entries.items():
                inner[key] = _find(entry, inner)
            places = _join(_below((key,), inner[key]) for key in node.entries)
        case _:
            places = _flatten(_find(it, variables) for it in list_parts(node))
    return places


def _in_text(text: str) -> Places:
    return Counter(((), name) for name in list_secrets(text))


def _below(start: ValuePath, places: Places) -> Places:
    return Counter({((*start, *path), name): count for (path, name), count in places.items()})


def _flatten(parts: Iterable[Places]) -> Places:
    """A function or an operator may put its operands anywhere in its result."""
    return _join(Counter({((), name): count}) for part in parts for (_, name), count in part.items())


def _join(parts: Iterable[Places]) -> Places:
    joined: Places = Counter()
    for part in parts:
        if len(joined) < _MAX_PLACES:
            joined.update(dict(part.most_common(_MAX_PLACES)))
    return joined
