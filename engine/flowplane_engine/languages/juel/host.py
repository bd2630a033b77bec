"""What an expression may ask of the running instance, through variables and the objects `execution` and `task`."""

from __future__ import annotations

from typing import Any, Final, Protocol

from flowplane_engine.languages.feel import Context, EvaluationError, encode_json
from flowplane_engine.languages.juel.coercion import spend_on_texts
from flowplane_engine.languages.juel.initial_values import complete
from flowplane_engine.languages.juel.object_types import has_guesses
from flowplane_engine.languages.juel.stored import Stored, load

MISSING: Final = object()
NO_EXECUTION: Final = "there is no execution at this place of the model"


class Host(Protocol):
    """The element at which an expression runs. Each method may raise `EvaluationError`."""

    def get_variable(self, name: str, *, is_local: bool) -> Stored | None:
        """Return a variable, also one that was just set, or None if there is none."""

    def set_variable(self, name: str, value: Stored, *, is_local: bool) -> None:
        """Add or replace a variable."""

    def remove_variable(self, name: str, *, is_local: bool) -> None:
        """Remove a variable, if it exists."""

    def get_property(self, owner: str, name: str) -> Stored:
        """Return a property of `execution`, `task` or `externalTask`, such as `processInstanceId`."""

    def set_task_property(self, name: str, value: Stored) -> None:
        """Change a property of the task. The names `candidateUser` and `candidateGroup` add a candidate."""


class Run:
    """One evaluation of an expression. It decodes each variable at most once."""

    __slots__ = ("_values", "context", "owners")

    def __init__(self, context: Context, owners: tuple[str, ...]) -> None:
        self.context = context
        self.owners = owners
        self._values: dict[tuple[str, bool], tuple[Any, bool]] = {}

    @property
    def host(self) -> Host:
        """The context's host, without which an expression can only read variables."""
        host: Host | None = self.context.host
        if host is None:
            raise EvaluationError(NO_EXECUTION)
        return host

    def find(self, name: str, *, is_local: bool = False) -> Stored | None:
        """Return a variable as it is stored, or None."""
        if self.context.host is not None or is_local:
            stored = self.host.get_variable(name, is_local=is_local)
        elif name in self.context.variables:
            stored = Stored(encode_json(self.context.variables[name]))
        else:
            stored = None
        if stored is not None:
            spend_on_texts(self.context, stored.json)
        return stored

    def read(self, name: str, *, is_local: bool = False) -> Any:
        """Return the value of a variable, or `MISSING`."""
        key = (name, is_local)
        if key not in self._values:
            stored = self.find(name, is_local=is_local)
            if stored is None:
                return MISSING
            self._values[key] = self.load(stored), self.context.guesses_classes
        value, self.context.guesses_classes = self._values[key]
        return value

    def load(self, stored: Stored) -> Any:
        """Return a stored value, and tell the context whether its classes are guessed."""
        self.context.guesses_classes = has_guesses(stored.type)
        return load(complete(stored, self.context))

    def forget(self, name: str) -> None:
        """Drop the decoded value of a variable that has changed."""
        self._values.pop((name, True), None)
        self._values.pop((name, False), None)
