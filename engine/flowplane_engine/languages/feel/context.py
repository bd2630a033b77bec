"""The evaluation context: variables, the time, and the remaining work budget."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from flowplane_engine.languages.feel.errors import EvaluationError
from flowplane_engine.languages.feel.java_objects import JavaObjects

_MAX_NOTES = 10
_STEPS = 1_000_000
_SIZE = 10_000_000
_PATTERN_SECONDS = 0.5
_DEPTH = 50


class Context:
    """Hold the variables and the time of one step of the engine, and limit the work of all its expressions together.

    Args:
        variables: The variables by name, with values as `decode_json` makes them.
        now_ms: The time that `now()` gives, in milliseconds since 1970.
        platform: The value of the name `camunda`, unless a variable has that name.
        zone: The time zone of Camunda 7's models, or "" for UTC. FEEL itself has `clock_zone`.
        steps: How many items, loop iterations and calls are allowed.
        size: How many bytes of text and lists may be created, roughly.
        depth: How deeply functions may call each other.
        pattern_seconds: How long regular expressions may take, all together.
    """

    __slots__ = (
        "clock_zone",
        "depth",
        "guesses_classes",
        "host",
        "instance",
        "notes",
        "now_ms",
        "objects",
        "pattern_seconds",
        "platform",
        "size",
        "steps",
        "variables",
        "zone",
    )

    outer = None

    def __init__(
        self,
        variables: Mapping[str, Any],
        now_ms: int,
        platform: Mapping[str, Any] | None = None,
        zone: str = "",
        *,
        steps: int = _STEPS,
        size: int = _SIZE,
        depth: int = _DEPTH,
        pattern_seconds: float = _PATTERN_SECONDS,
    ) -> None:
        self.variables = variables
        self.now_ms = now_ms
        self.platform = platform
        self.zone = zone
        # The zone of `now()` and `today()`, which only a decision of Camunda 7 has.
        self.clock_zone = ""
        self.steps = steps
        self.size = size
        self.depth = depth
        self.pattern_seconds = pattern_seconds
        self.notes: list[str] = []
        # The `Host` of JUEL, through which its expressions reach the running instance.
        self.host: Any = None
        # Whether the values that JUEL has just evaluated come from an application's own class. See `juel.guesses`.
        self.guesses_classes = False
        self.objects: JavaObjects | None = None
        # The element instance, if there is one, whose process instance FEEL reads as `camunda.processInstance`.
        self.instance: Any = None

    @property
    def context(self) -> Context:
        """Return this context, as every nested scope does."""
        return self

    @property
    def used_share(self) -> float:
        """Return the used share of the default limits, where 1 is one whole limit."""
        return 3 - self.steps / _STEPS - self.size / _SIZE - self.pattern_seconds / _PATTERN_SECONDS

    def spend(self, steps: int, size: int = 0) -> None:
        """Count work before it is done.

        Raises:
            EvaluationError: More was done than one step of the engine may do.
        """
        self.steps -= steps
        self.size -= size
        if self.steps < 0:
            raise EvaluationError("the expression takes too many steps")
        if self.size < 0:
            raise EvaluationError("the expression produces too much data")

    def expect_objects(self) -> JavaObjects:
        """Return `objects`, which most expressions never need."""
        if self.objects is None:
            self.objects = JavaObjects()
        return self.objects

    def check_absent(self, value: Any, name: str) -> None:
        """Raise `EvaluationError` if a value lacks an entry that might not be null in Java."""
        if self.objects is not None:
            for java_object in self.objects.list_origins(value):
                java_object.check_absent(name)

    def check_search(self, value: Any) -> None:
        """Raise `EvaluationError` if Java would search for a value with a method of its own."""
        if self.objects is not None and (java_object := self.objects.find_inside(value, self)):
            java_object.check_search()

    def null(self, reason: str) -> Any:
        """Return null, and record the reason in case null turns out to be an error."""
        if len(self.notes) < _MAX_NOTES:
            self.notes.append(reason)
        return None


class Scope:
    """Hold what a part of an expression defines, such as the variable of a loop."""

    __slots__ = ("context", "outer", "variables")

    def __init__(self, variables: dict[str, Any], outer: Frame) -> None:
        self.variables = variables
        self.outer = outer
        self.context: Context = outer.context


Frame = Context | Scope
Evaluate = Callable[[Frame], Any]
"""A compiled part of an expression."""


def scope_of_item(item: Any, frame: Frame) -> Scope:
    """Return what the condition of a filter sees: the name `item`, and the entries of an item that is a context."""
    scope = Scope({"item": item}, frame)
    return Scope(item, scope) if type(item) is dict else scope
