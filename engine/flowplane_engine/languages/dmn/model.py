"""Decisions as the engine evaluates them, built once for each version by `reader`."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from itertools import chain, repeat
from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.languages.dmn.camunda7_cells import JuelFormula
from flowplane_engine.languages.dmn.rule_index import RuleIndex
from flowplane_engine.languages.feel import Expression

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.warnings import ModelWarning
    from flowplane_engine.languages.feel import UnaryTests


def compile_formula(text: str, functions: frozenset[str], *, is_camunda7: bool, type_ref: str = "") -> Expression:
    """Return the expression of a cell, which is FEEL after "=", and otherwise JUEL."""
    if text.startswith("="):
        return Expression(text, functions, is_camunda7=is_camunda7)
    return JuelFormula(text, type_ref)


class HitPolicy(StrEnum):
    """Which of the matching rules make a table's result."""

    UNIQUE = "UNIQUE"
    ANY = "ANY"
    FIRST = "FIRST"
    RULE_ORDER = "RULE ORDER"
    COLLECT = "COLLECT"
    PRIORITY = "PRIORITY"
    OUTPUT_ORDER = "OUTPUT ORDER"


class Aggregation(StrEnum):
    """How the hit policy COLLECT makes one number of its results."""

    NONE = ""
    SUM = "SUM"
    MIN = "MIN"
    MAX = "MAX"
    COUNT = "COUNT"


@dataclass(frozen=True, slots=True)
class Input:
    """A column whose value the rules test. Only Camunda 7 converts it to a type, and names it as a variable."""

    id: str
    label: str
    expression: Expression
    type_ref: str = ""
    variable: str = ""


@dataclass(frozen=True, slots=True)
class Output:
    """A column of results. `default` applies if no rule matches. `priorities` lists its values, the highest first."""

    id: str
    label: str
    name: str
    default: Expression | None
    priorities: Expression | None = None
    type_ref: str = ""


@dataclass(frozen=True)
class Rule:
    """A row. `number` counts from 1."""

    id: str
    number: int
    conditions: list[UnaryTests]
    result_texts: list[str]
    functions: frozenset[str]
    is_camunda7: bool = False
    result_types: tuple[str, ...] = ()

    @cached_property
    def results(self) -> list[Expression]:
        """The cells of the output columns, compiled at their first use."""
        cells = zip(self.result_texts, chain(self.result_types, repeat("")), strict=False)
        return [compile_formula(text, self.functions, is_camunda7=self.is_camunda7, type_ref=it) for text, it in cells]


@dataclass(frozen=True)
class Table:
    """A decision table."""

    hit_policy: HitPolicy
    aggregation: Aggregation
    inputs: list[Input]
    outputs: list[Output]
    rules: list[Rule]

    @cached_property
    def index(self) -> RuleIndex:
        """Finds the rules that may match."""
        return RuleIndex([rule.conditions for rule in self.rules])

    @cached_property
    def characters(self) -> int:
        """The length of all its FEEL."""
        columns = [it.expression for it in self.inputs]
        columns += [it for column in self.outputs for it in (column.default, column.priorities) if it]
        tests = sum(len(it.text) for rule in self.rules for it in rule.conditions)
        return sum(len(it.text) for it in columns) + tests + sum(len(it) for r in self.rules for it in r.result_texts)


@dataclass(frozen=True, slots=True)
class BoxedContext:
    """Named values, each of which sees those before it. An entry without a name is the result."""

    entries: list[tuple[str, Logic]]


@dataclass(frozen=True, slots=True)
class BoxedList:
    """A list. A relation is a list of contexts."""

    items: list[Logic]


@dataclass(frozen=True, slots=True)
class BoxedFunction:
    """The definition of a function."""

    parameters: list[str]
    body: Logic


@dataclass(frozen=True, slots=True)
class Invocation:
    """A call of the function with this name. A parameter without an argument is null."""

    name: str
    arguments: dict[str, Logic]


@dataclass(frozen=True, slots=True)
class BoxedControl:
    """A conditional, a filter or a loop. FEEL runs it, and calls each of its parts as a function."""

    expression: Expression
    parts: dict[str, BoxedFunction]
    is_filter: bool


Logic: TypeAlias = Table | Expression | BoxedContext | BoxedList | BoxedFunction | Invocation | BoxedControl


@dataclass(slots=True, eq=False, repr=False)
class KnowledgeModel:
    """A business knowledge model. `knowledge` has those that it may call, by their names."""

    function: BoxedFunction = field(init=False)
    knowledge: dict[str, KnowledgeModel] = field(default_factory=dict)


@dataclass(slots=True, eq=False, repr=False)
class Decision:
    """One version of a decision.

    Attributes:
        variable: a further name for its result, besides its id, in the decisions that require it.
        required: the decisions whose results it reads.
        knowledge: the business knowledge models that it may call, by their names.
        key, version: given by the engine at deployment; 0 before.
    """

    id: str
    name: str
    variable: str
    logic: Logic
    file: DecisionFile
    required: list[Decision] = field(default_factory=list)
    knowledge: dict[str, KnowledgeModel] = field(default_factory=dict)
    key: int = 0
    version: int = 0
    version_tag: str = ""
    type_ref: str = ""


@dataclass(slots=True, eq=False, repr=False)
class DecisionFile:
    """One version of a DMN file, which the protocol calls decision requirements. `key` and `version` as above."""

    id: str
    name: str
    xml: bytes
    decisions: list[Decision] = field(default_factory=list)
    # What releases before 1.7.0 cannot read in a new file, as a plural, or "".
    recent_feature: str = ""
    # The same for releases before 1.9.0.
    newest_feature: str = ""
    warnings: list[ModelWarning] = field(default_factory=list)
    key: int = 0
    version: int = 0
    is_camunda7: bool = False

    @property
    def is_single_decision(self) -> bool:
        """Whether only its decision identifies it. Camunda 7 ignores the id of such a file, so many share one."""
        return self.is_camunda7 and len(self.decisions) == 1
