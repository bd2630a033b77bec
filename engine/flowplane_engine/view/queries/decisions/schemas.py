"""The requests and responses about decisions."""

from datetime import datetime
from typing import Annotated, Literal, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import ANY_OF, Before, From, Input, Key, PageQuery, about


class DecisionQuery(PageQuery, kw_only=True):
    """Which decisions are wanted."""

    decision: Annotated[str, about("A decision's id, to list its versions.")] = ""


class DecisionResultQuery(PageQuery, kw_only=True):
    """Filters for the results of decisions."""

    decision: Annotated[str, about("A decision's id. It also matches where another decision has required it.")] = ""
    state: Annotated[list[Literal["evaluated", "failed"]], ANY_OF] = []
    evaluated_after: From | None = None
    evaluated_before: Before | None = None
    instance: Annotated[Key, about("An instance's key.")] | None = None
    step: Annotated[Key, about("The key of a business rule task's element instance.")] | None = None


class DecisionInputs(Input, kw_only=True):
    """What a decision is tried with."""

    variables: Annotated[msgspec.Raw, about("An object, or its JSON text.")] = msgspec.Raw(b"{}")


class DecisionName(TypedDict):
    """Names a version of a decision."""

    decision_key: str
    decision_id: str
    name: str
    version: int


class DecisionVersion(DecisionName):
    """A deployed version of a decision."""

    latest_key: Annotated[str, about("The key of its latest version.")]
    resource_key: str
    file_name: str
    last_evaluated_at: Annotated[datetime | None, about("In any version.")]


class DecisionColumn(TypedDict):
    """A column of a decision table."""

    label: str
    expression: Annotated[str, about("An input's value, or an output's default.")]


class DecisionRule(TypedDict):
    """A row of a decision table, as FEEL."""

    conditions: list[str]
    results: list[str]


class DecisionTable(TypedDict):
    """A decision table."""

    hit_policy: str
    aggregation: str
    inputs: list[DecisionColumn]
    outputs: list[DecisionColumn]
    rules: list[DecisionRule]


class DecisionLogic(TypedDict):
    """A decision's table or expression. A knowledge model has no key."""

    decision_key: str | None
    name: str
    table: DecisionTable | None
    expression: str


class DecisionDetail(DecisionVersion):
    """A version with its logic, followed by all that it requires."""

    parts: list[DecisionLogic]
    variables: Annotated[list[str], about("The names of those that it may read.")]


class DecisionValue(TypedDict):
    """A column's value, as JSON text."""

    label: str
    value: str


class RuleMatch(TypedDict):
    """A rule that has matched. The first of a table has the number 1."""

    number: int
    outputs: list[DecisionValue]


class DecisionStep(TypedDict):
    """How one decision came to its result, which is JSON text."""

    decision_key: str
    name: str
    result: str
    inputs: list[DecisionValue]
    matches: list[RuleMatch]


class DecisionOutcome(TypedDict):
    """The decisions in the order of their evaluation. A failure is that of the last one."""

    steps: list[DecisionStep]
    failure: str | None
    advice: str | None
    is_large: Annotated[bool, about("Values may be cut short, and matches missing.")]


class DecisionResult(DecisionName):
    """An evaluation, by its last decision. That of a client has no instance."""

    key: str
    root_decision_key: Annotated[str, about("The decision that was asked for.")]
    instance_key: str | None
    business_key: NotRequired[str | None]
    element_key: str | None
    evaluated_at: datetime
    state: str
    result: Annotated[str | None, about("The first 200 characters of its JSON. It needs `variables:read`.")]


class DecisionResultDetail(DecisionResult, DecisionOutcome):
    """An evaluation with its inputs and matched rules."""
