"""What JUEL in a decision sees. It tells a Long from an Integer, so FEEL's values are not enough for it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NoReturn, TypeAlias

from flowplane_engine.languages.dmn.camunda7_values import select_typed, to_java
from flowplane_engine.languages.feel import Context, EvaluationError, encode_json
from flowplane_engine.languages.juel import Host, JuelExpression, Stored
from flowplane_engine.languages.juel.host import NO_EXECUTION
from flowplane_engine.languages.juel.object_types import has_guesses
from flowplane_engine.languages.juel.stored import load, store

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

# Returns a value of JUEL. Most decisions have no JUEL, and never call it.
Supplier: TypeAlias = "Callable[[], Any]"


def supply(value: Any, type_ref: str, formula: object, context: Context) -> Supplier:
    """Return what gives JUEL the value that a formula has just had."""
    if isinstance(formula, JuelExpression) and not type_ref:
        stored = formula.evaluate_stored(context)
        return partial(_give, cache(lambda: load(stored)), has_guesses(stored.type), context)
    return lambda: to_java(value, type_ref, context)


def _give(read: Supplier, is_guessed: bool, context: Context) -> Any:
    context.guesses_classes |= is_guessed
    return read()


def show_types(context: Context, variables: bytes, types: Mapping[str, str] | None) -> None:
    """Let JUEL see the types of a context's variables, at a place that has no execution."""
    if types:
        context.host = DecisionHost(context, None, context.variables, select_typed(variables, types), {})


@dataclass(frozen=True, slots=True)
class DecisionHost:
    """A `Host` that has variables, but no execution.

    Attributes:
        caller: the host of a business rule task of Camunda 7. Without one, `given` has the variables.
        typed: those of them that have a type of Camunda 7, as they were before FEEL got them.
        added: the outputs and the input variable, which hide variables.
    """

    context: Context
    caller: Host | None
    given: Mapping[str, Any]
    typed: Mapping[str, Stored]
    added: Mapping[str, Supplier]

    def add(self, values: Mapping[str, Supplier]) -> DecisionHost:
        """Return a host that also has these values."""
        return replace(self, added={**self.added, **values})

    def get_variable(self, name: str, *, is_local: bool) -> Stored | None:
        """See `Host`."""
        if is_local:
            self._refuse()
        if name in self.added:
            self.context.guesses_classes = False
            return store(self.added[name](), self.context)
        if self.caller is not None:
            return self.caller.get_variable(name, is_local=False)
        if name in self.typed:
            return self.typed[name]
        return Stored(encode_json(self.given[name])) if name in self.given else None

    def _refuse(self, *_: object, **__: object) -> NoReturn:
        raise EvaluationError(NO_EXECUTION)

    set_variable = remove_variable = get_property = set_task_property = _refuse
