"""The results of an evaluation, and how they came about."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from flowplane_engine.languages.dmn.model import Decision, Logic, Rule
    from flowplane_engine.languages.feel import Context
    from flowplane_engine.languages.juel import Stored


@dataclass(slots=True, kw_only=True)
class TableTrace:
    """The values of a table's input columns, and of its matching rules."""

    inputs: list[Any] = field(default_factory=list)
    matches: list[tuple[Rule, list[Any]]] = field(default_factory=list)


@dataclass(slots=True)
class EvaluatedDecision(TableTrace):
    """One decision's result. Only a table has inputs and matches. A failed one has them in `before_failure`.

    `java_values` has the results of the JUEL formulas without a declared type, which keep their classes.
    """

    decision: Decision
    result: Any = None
    before_failure: TableTrace | None = None
    java_values: dict[Logic, Stored] | None = None


@dataclass(frozen=True, slots=True)
class Evaluation:
    """The decisions in the order of their evaluation. The last is the one that was asked for, or that has failed.

    Their dates without an offset are in `zone`. `context` knows the Java objects in their results.
    """

    decisions: list[EvaluatedDecision]
    context: Context
    failure: str = ""
    zone: str = ""

    @property
    def result(self) -> Any:
        """The result; null after a failure."""
        return None if self.failure else self.decisions[-1].result
