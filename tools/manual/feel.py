"""FEEL's functions: signatures from the registry, and examples that the engine evaluates."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path

from flowplane_engine.languages.feel import Context, Expression
from flowplane_engine.languages.feel.functions import FUNCTIONS
from flowplane_engine.languages.feel.text import write_text

from tools.manual.markup import code, summary, table

_NOW_MS = 1_800_000_000_000
_RANDOM = ("random number()", "uuid()")


def describe_functions() -> Iterator[str]:
    """Yield the page of functions. Raises ValueError unless each has an example in feel.toml."""
    sections = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    shown = {example.partition("(")[0] for examples in sections.values() for example in examples}
    if differing := sorted(shown ^ FUNCTIONS.keys()):
        raise ValueError(f"tools/manual/feel.toml and the code disagree about {', '.join(differing)}.")
    yield "# FEEL functions"
    yield (
        f"[Expressions](../build/modelling.md#expressions-and-variables) can call these {len(FUNCTIONS)} functions. "
        "A parameter with `?` is optional, and one with `...` can be repeated. Positions count from 1."
    )
    for title, examples in sections.items():
        yield f"## {title}"
        yield table(("function", "meaning", "example"), (row for example in examples for row in _rows(example)))


def _rows(entry: str) -> Iterator[tuple[str, str, str]]:
    example, _, meaning = entry.partition(" // ")
    context = Context({}, _NOW_MS)
    value = Expression(f"={example}").evaluate(context)
    result = f'"{value}"' if isinstance(value, str) else write_text(value, context)
    shown = code(example) if example in _RANDOM else f"{code(example)} → {code(result)}"
    for index, function in enumerate(FUNCTIONS[example.partition("(")[0]]):
        yield code(function.signature), meaning or summary(function.run), "" if index else shown
