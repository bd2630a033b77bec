"""The table of all methods. What is not in it cannot be called."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.coercion import refuse_conversion, spend_on_texts, to_text, to_whole
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.values import name_type

FUNCTIONS: Final = "function"
"""The owner of the functions, whose receiver is None."""


class Method(NamedTuple):
    """A method. Its function gets the `Run`, the receiver and the converted arguments."""

    parameters: tuple[str, ...]
    function: Callable[..., Any]
    writes: bool


METHODS: Final[dict[tuple[str, int], dict[str, Method]]] = {}
"""The methods by their name and number of arguments, and then by the type that owns them."""


def define(owners: str, functions: dict[str, Callable[..., Any]], *, writes: bool = False) -> None:
    """Give methods to the types in `owners`. Each key is a signature, such as `substring(int, int)`."""
    for signature, function in functions.items():
        name, _, rest = signature.partition("(")
        parameters = tuple(rest.rstrip(")").replace(",", " ").split())
        for owner in owners.split():
            METHODS.setdefault((name, len(parameters)), {})[owner] = Method(parameters, function, writes)


def find_getter(owner: str, name: str) -> str | None:
    """Return the name of the method that reads a property, or None."""
    if not name[:1].islower():
        return None
    for prefix in ("get", "is"):
        getter = prefix + name[0].upper() + name[1:]
        if owner in METHODS.get((getter, 0), ()):
            return getter
    return None


def call(run: Run, owner: str, name: str, receiver: Any, arguments: list[Any]) -> Any:
    """Call a method of the type `owner`, and charge the texts that it reads and makes."""
    method = METHODS[name, len(arguments)].get(owner)
    if method is None:
        raise EvaluationError(f"the type {owner} has no method {name}() with these arguments")
    spend_on_texts(run.context, receiver, *arguments)
    converted = [_convert(run, value, target) for value, target in zip(arguments, method.parameters, strict=True)]
    result = method.function(run, receiver, *converted)
    if owner == "String" and type(result) is str:
        run.context.spend(0, len(result))
    return result


def _convert(run: Run, value: Any, target: str) -> Any:
    if target == "int":
        return to_whole(value, 32)
    if target == "long":
        return to_whole(value)
    if target == "String":
        return to_text(value, run.context)
    if target == "CharSequence" and type(value) is str:
        return value
    if target in ("Object", name_type(value)):
        return value
    raise refuse_conversion(value, target)
