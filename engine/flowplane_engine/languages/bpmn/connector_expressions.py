"""The expressions that a connector evaluates itself, and the placeholders of secrets."""

from __future__ import annotations

import re
from dataclasses import fields
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import Context, EvaluationError, FeelSyntaxError, syntax
from flowplane_engine.languages.feel.compiler import Compiler
from flowplane_engine.languages.feel.parser import Parser

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from flowplane_engine.languages.feel.context import Evaluate

SECRET_NAME: Final = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}"  # noqa: S105 - a pattern
# Without braces, it is no part of a longer name, such as that of a host.
PLACEHOLDER: Final = re.compile(
    rf"\{{\{{\s*secrets\.({SECRET_NAME})\s*\}}\}}|(?<![\w.@-])(?<!//)secrets\.(\w+(?:-\w+)*)", re.ASCII
)
_MAX_LENGTH: Final = 20_000
_ERROR_FUNCTIONS: Final = {
    "bpmnError": ("errorCode", "errorMessage", "variables"),
    "jobError": ("errorMessage", "variables", "retries", "retryBackoff"),
    "ignoreError": ("variables",),
}


def list_secrets(text: str) -> list[str]:
    """Return the name in each placeholder."""
    return [braced or bare for braced, bare in PLACEHOLDER.findall(text)]


def list_parts(value: object) -> Iterator[syntax.Node]:
    """Yield the nodes directly within a node."""
    if isinstance(value, syntax.Node):
        value = [getattr(value, it.name) for it in fields(value)]
    for part in value.values() if isinstance(value, dict) else value if isinstance(value, list | tuple) else ():
        yield from [part] if isinstance(part, syntax.Node) else list_parts(part)


def compile_expression(text: str, fill: Callable[[str], str] = str) -> Evaluate:
    """Compile FEEL, whose "=" may be missing. `fill` replaces each of its strings. Raises `EvaluationError`."""
    if len(text := text.strip().removeprefix("=") or "null") > _MAX_LENGTH:
        raise EvaluationError(f"it has more than {_MAX_LENGTH:,} characters")
    try:
        nodes = [root := Parser(text).parse()]
        while nodes:
            nodes += list_parts(node := nodes.pop())
            match node:
                case syntax.Literal(value=str()):
                    node.value = fill(node.value)
                case syntax.Call(function=syntax.Name(name=name)) if name in _ERROR_FUNCTIONS:
                    node.function = _define_error_function(name, node)
        return Compiler(text).compile_whole(root)
    except (FeelSyntaxError, RecursionError) as error:
        raise EvaluationError(str(error)) from None


def evaluate(
    text: str,
    variables: Mapping[str, Any],
    now: int,
    fill: Callable[[str], str] = str,
    platform: Mapping[str, Any] | None = None,
) -> Any:
    """Return an expression's value, which is null for an empty one. Raises `EvaluationError`."""
    try:
        return compile_expression(text, fill)(Context(variables, now, platform))
    except RecursionError:
        raise EvaluationError("it is nested too deeply") from None


def _define_error_function(name: str, call: syntax.Call) -> syntax.Node:
    """These exist only for connectors, and their parameters are optional."""
    known = _ERROR_FUNCTIONS[name]
    given = call.names or known[: len(call.arguments)]
    if len(given) < len(call.arguments) or not set(given) <= set(known):
        raise FeelSyntaxError(f"the parameters of {name} are {', '.join(known)}")
    entries = "".join(f", {it}: {it}" for it in given)
    return Parser(f'function({", ".join(given)}) {{errorType: "{name}"{entries}}}').parse()
