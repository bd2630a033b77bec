"""Decisions as the engine evaluates them, built once for each version by `reader`."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from typing import TYPE_CHECKING

from flowplane_engine.feel import Expression

if TYPE_CHECKING:
    from flowplane_engine.bpmn.warnings import ModelWarning
    from flowplane_engine.feel import UnaryTests


class HitPolicy(StrEnum):
    """Which of the matching rules make a table's result."""

    UNIQUE = "UNIQUE"
    ANY = "ANY"
    FIRST = "FIRST"
    RULE_ORDER = "RULE ORDER"
    COLLECT = "COLLECT"


class Aggregation(StrEnum):
    """How the hit policy COLLECT makes one number of its results."""

    NONE = ""
    SUM = "SUM"
    MIN = "MIN"
    MAX = "MAX"
    COUNT = "COUNT"


@dataclass(frozen=True, slots=True)
class Input:
    """A column whose value the rules test."""

    id: str
    label: str
    expression: Expression


@dataclass(frozen=True, slots=True)
class Output:
    """A column of results. `default` applies if no rule matches."""

    id: str
    label: str
    name: str
    default: Expression | None


@dataclass(frozen=True)
class Rule:
    """A row. `number` counts from 1."""

    id: str
    number: int
    conditions: list[UnaryTests]
    result_texts: list[str]

    @cached_property
    def results(self) -> list[Expression]:
        """The cells of the output columns, compiled at their first use."""
        return [Expression(text) for text in self.result_texts]


@dataclass(frozen=True, slots=True)
class Table:
    """A decision table."""

    hit_policy: HitPolicy
    aggregation: Aggregation
    inputs: list[Input]
    outputs: list[Output]
    rules: list[Rule]


@dataclass(slots=True, eq=False, repr=False)
class Decision:
    """One version of a decision.

    Attributes:
        variable: a further name for its result, besides its id, in the decisions that require it.
        required: the decisions whose results it reads.
        key, version: given by the engine at deployment; 0 before.
    """

    id: str
    name: str
    variable: str
    logic: Table | Expression
    file: DecisionFile
    required: list[Decision] = field(default_factory=list)
    key: int = 0
    version: int = 0
    version_tag: str = ""


@dataclass(slots=True, eq=False, repr=False)
class DecisionFile:
    """One version of a DMN file, which the protocol calls decision requirements. `key` and `version` as above."""

    id: str
    name: str
    xml: bytes
    decisions: list[Decision] = field(default_factory=list)
    warnings: list[ModelWarning] = field(default_factory=list)
    key: int = 0
    version: int = 0
