"""Registers built-in functions under their signatures, and compiles calls of them."""

from __future__ import annotations

import re
from collections.abc import Callable
from decimal import Overflow
from typing import Any, NamedTuple

from flowplane_engine.languages.feel.context import Evaluate, Frame
from flowplane_engine.languages.feel.errors import OPERATION_ERRORS, NumberTooLarge, OperationError
from flowplane_engine.languages.feel.operators import null_on_error, refuse
from flowplane_engine.languages.feel.values import TYPES

_TYPE_SETS: dict[str, frozenset[type]] = {
    name: frozenset(python_type for python_type, type_name in TYPES.items() if type_name == name)
    for name in TYPES.values()
}
_TYPE_SETS["duration"] = _TYPE_SETS["years and months duration"] | _TYPE_SETS["days and time duration"]
_ITEM_SIZE = 10
_NULL_TESTS = ("is defined", "get or else")


class Parameter(NamedTuple):
    """A parameter of a built-in function."""

    name: str
    types: frozenset[type] | None  # None: any
    is_optional: bool
    is_repeated: bool


class Builtin(NamedTuple):
    """One signature of a built-in function."""

    signature: str
    run: Callable[..., Any]
    parameters: list[Parameter]
    takes_context: bool
    takes_items: bool  # f(1, 2) is f([1, 2])
    is_recent: bool  # releases before 1.7.0 lack it; register it after the earlier signatures

    def accepts(self, count: int, names: list[str]) -> bool:
        """Return whether it can be called with this many arguments, or with arguments of these names."""
        required = {parameter.name for parameter in self.parameters if not parameter.is_optional}
        if names:
            return required <= set(names) <= {parameter.name for parameter in self.parameters}
        return len(required) <= count and (
            count <= len(self.parameters) or any(parameter.is_repeated for parameter in self.parameters)
        )

    def convert(self, arguments: list[Any], *, wraps: bool, unwraps: bool) -> list[Any] | None:
        """Return the arguments as the function takes them, or None if a type does not fit.

        It `wraps` a single value where a list is expected, and `unwraps` a list of one item where none is.
        """
        converted = []
        for index, value in enumerate(arguments):
            types = self.parameters[min(index, len(self.parameters) - 1)].types
            if types is None or type(value) in types:
                converted.append(value)
            elif wraps and list in types and value is not None:
                converted.append([value])
            elif unwraps and type(value) is list and len(value) == 1 and type(value[0]) in types:
                converted.append(value[0])
            else:
                return None
        return converted


FUNCTIONS: dict[str, list[Builtin]] = {}
"""The signatures of each built-in function."""

# In a decision of Camunda 7, these replace the signatures with as many arguments.
_CAMUNDA7_FUNCTIONS: dict[str, list[Builtin]] = {}

_SIGNATURE = re.compile(r"(?P<name>[a-zA-Z0-9 ]+)\((?P<parameters>.*)\)")
_PARAMETER = re.compile(r"(?P<repeated>\.\.\.)?(?P<name>[\w ]+)(?P<optional>\?)?: (?P<types>[\w |]+)")


def builtin[Run: Callable[..., Any]](
    signature: str,
    *,
    takes_context: bool = False,
    takes_items: bool = False,
    is_recent: bool = False,
    is_camunda7: bool = False,
) -> Callable[[Run], Run]:
    """Register a function for expressions under a signature such as `substring(string: string, length?: number)`.

    It may raise ValueError with the reason why it has no result, or TypeError if it does not work for such values.
    """
    found = _SIGNATURE.fullmatch(signature)
    assert found, signature
    parameters = []
    for text in filter(None, found["parameters"].split(", ")):
        part = _PARAMETER.fullmatch(text)
        assert part, text
        types = None
        if part["types"] != "any":
            types = frozenset[type]().union(*(_TYPE_SETS[name] for name in part["types"].split("|")))
        parameters.append(Parameter(part["name"], types, bool(part["optional"]), bool(part["repeated"])))

    def register(run: Run) -> Run:
        functions = _CAMUNDA7_FUNCTIONS if is_camunda7 else FUNCTIONS
        functions.setdefault(found["name"], []).append(
            Builtin(signature, run, parameters, takes_context, takes_items, is_recent)
        )
        return run

    return register


def compile_call(
    name: str, arguments: list[Evaluate], names: list[str], location: str, *, is_camunda7: bool
) -> Evaluate:
    """Compile the call of a built-in function.

    Raises:
        ValueError: It takes no such arguments.
    """
    builtins = FUNCTIONS[name]
    if builtins[0].takes_items and len(arguments) > 1 and not names:
        items = arguments
        arguments = [lambda frame: [item(frame) for item in items]]
    replacing = _CAMUNDA7_FUNCTIONS.get(name, []) if is_camunda7 else []
    fitting = [builtin for builtin in replacing if builtin.accepts(len(arguments), names)]
    fitting = fitting or [builtin for builtin in builtins if builtin.accepts(len(arguments), names)]
    if not fitting:
        raise ValueError(f"the function is {' or '.join([builtin.signature for builtin in builtins])}")
    # Camunda 7 takes a single value for a list only where a call may list the items or the lists.
    takes_lists = any(it.is_repeated and list in (it.types or ()) for it in fitting[0].parameters)
    wraps = not is_camunda7 or ((fitting[0].takes_items or takes_lists) and not names)
    if name in _NULL_TESTS:
        arguments = [null_on_error(argument) for argument in arguments]
    if names:
        given = dict(zip(names, arguments, strict=True))
        order = [parameter.name for parameter in fitting[0].parameters]
        last = max(order.index(name) for name in names)
        arguments = [given.get(name, lambda frame: None) for name in order[: last + 1]]

    def evaluate(frame: Frame) -> Any:
        values = [argument(frame) for argument in arguments]
        context = frame.context
        context.spend(1 + sum([_size_of(value) for value in values]))
        for function in fitting:
            converted = function.convert(values, wraps=wraps, unwraps=not is_camunda7)
            if converted is None:
                continue
            try:
                result = function.run(context, *converted) if function.takes_context else function.run(*converted)
            except Overflow:
                raise NumberTooLarge(f"{name}() has no result for these values{location}") from None
            except ArithmeticError:
                raise OperationError(f"{name}() has no result for these values{location}") from None
            except ValueError as error:
                raise OperationError(f"{name}(): {error}{location}") from None
            except OPERATION_ERRORS:
                break
            if type(result) is str:
                context.spend(0, len(result))
            elif type(result) is list:
                context.spend(0, _ITEM_SIZE * len(result))
            return result
        if any(type(value) is list and None in value for value in values):
            return context.null(f"{name}() does not work with null{location}")
        return refuse(frame, f"{name}()", tuple(values), location)

    return evaluate


def _size_of(value: Any) -> int:
    if type(value) is list:
        return len(value)
    return len(value) >> 6 if type(value) is str else 0
