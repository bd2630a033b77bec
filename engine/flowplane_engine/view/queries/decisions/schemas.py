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

    decision_key: Annotated[str, about("Routes name this version of the decision by it.")]
    decision_id: Annotated[str, about("The id that the decision has in its file.")]
    name: Annotated[str, about("The decision's name, or its id if it has none.")]
    version: Annotated[int, about("The version's number among those with the same id.")]


class DecisionVersion(DecisionName):
    """A deployed version of a decision."""

    latest_key: Annotated[str, about("The `decision_key` of the newest version with the same id.")]
    resource_key: Annotated[str, about("The key of the DMN file's version that has the decision.")]
    file_name: Annotated[str, about("The name of the deployed file.")]
    last_evaluated_at: Annotated[datetime | None, about("In any version.")]


class DecisionColumn(TypedDict):
    """A column of a decision table."""

    label: Annotated[str, about("The column's heading, for people.")]
    expression: Annotated[str, about("An input's value, or an output's default.")]


class DecisionRule(TypedDict):
    """A row of a decision table, as FEEL."""

    conditions: Annotated[list[str], about("The row's cell for each of `inputs`.")]
    results: Annotated[list[str], about("The row's cell for each of `outputs`.")]


class DecisionTable(TypedDict):
    """A decision table."""

    hit_policy: Annotated[str, about("How DMN chooses among the rules that match, such as `UNIQUE`.")]
    aggregation: Annotated[str, about("How `COLLECT` combines the results, such as `SUM`. It may be empty.")]
    inputs: Annotated[list[DecisionColumn], about("The columns that the rules test.")]
    outputs: Annotated[list[DecisionColumn], about("The columns that the rules fill.")]
    rules: Annotated[list[DecisionRule], about("The table's rows, in order.")]


class DecisionLogic(TypedDict):
    """A decision's table or expression. A knowledge model has no key."""

    decision_key: Annotated[str | None, about("The key of the decision's version. Null for a knowledge model.")]
    name: Annotated[str, about("What the decision is called. A knowledge model's has its parameters.")]
    table: Annotated[DecisionTable | None, about("Its columns and rules. Null if the logic is an expression.")]
    expression: Annotated[str, about("Its logic as FEEL. Empty if it is a table.")]


class DecisionDetail(DecisionVersion):
    """A version with its logic, followed by all that it requires."""

    parts: Annotated[
        list[DecisionLogic], about("The logic of this decision first, and then that of all that it requires.")
    ]
    variables: Annotated[list[str], about("The names of those that it may read.")]


class DecisionValue(TypedDict):
    """A column's value, as JSON text."""

    label: Annotated[str, about("The column's heading, for people.")]
    value: Annotated[str, about("What the column had in this evaluation, as JSON text.")]


class RuleMatch(TypedDict):
    """A rule that has matched. The first of a table has the number 1."""

    number: Annotated[int, about("The rule's row in its table, from 1 on.")]
    outputs: Annotated[list[DecisionValue], about("What the rule has given in each output column.")]


class DecisionStep(TypedDict):
    """How one decision came to its result, which is JSON text."""

    decision_key: Annotated[str, about("Routes name this version of the decision by it.")]
    name: Annotated[str, about("The decision's name, or its id if it has none.")]
    result: Annotated[str, about("What the decision has given, as JSON text.")]
    inputs: Annotated[list[DecisionValue], about("The value of each input column.")]
    matches: Annotated[list[RuleMatch], about("The rules that have matched.")]


class DecisionOutcome(TypedDict):
    """The decisions in the order of their evaluation. A failure is that of the last one."""

    steps: Annotated[list[DecisionStep], about("Each decision that was evaluated, in order.")]
    failure: Annotated[str | None, about("Why the last decision has failed. Null after a success.")]
    advice: Annotated[str | None, about("What to do about the failure, for people. Null after a success.")]
    is_large: Annotated[bool, about("Values may be cut short, and matches missing.")]


class DecisionResult(DecisionName):
    """An evaluation, by its last decision. That of a client has no instance."""

    key: Annotated[str, about("Identifies the evaluation in routes.")]
    root_decision_key: Annotated[str, about("The decision that was asked for.")]
    instance_key: Annotated[str | None, about("The instance that asked for it. Null if a client did.")]
    business_key: NotRequired[
        Annotated[str | None, about("The instance's business key, such as an order number. Null if none is known.")]
    ]
    element_key: Annotated[str | None, about("The element instance that asked for it. Null if a client did.")]
    evaluated_at: Annotated[datetime, about("When the engine ran the decision.")]
    state: Annotated[str, about("`evaluated` or `failed`.")]
    result: Annotated[str | None, about("The first 200 characters of its JSON. It needs `variables:read`.")]


class DecisionResultDetail(DecisionResult, DecisionOutcome):
    """An evaluation with its inputs and matched rules."""
