"""The kinds of operations on a cluster, from their declarations."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import timedelta

from console.manual.pages import anchor_of
from provisioning.clock.declaration import format_duration
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.steps import declaration_of_step
from provisioning.policy.declaration import Declaration, Need, Rank, Undo
from provisioning.policy.kinds import KINDS, ROLLOUT_TIMEOUT
from tools.manual.markup import code, table

_GUIDE = "../run/changing-a-cluster.md"
_NEEDS = {
    Need.NOTHING: "The request is accepted also while a node is missing, and during a shortage.",
    Need.MAJORITY: "The cluster must serve. It may lack a node, or be short of memory or disk.",
    Need.NO_MISSING_NODE: "The request is refused while the cluster serves without one of its nodes.",
    Need.FULL_HEALTH: "The cluster must serve, and no node may be missing or short of memory or disk.",
}
_RANKS = {
    Rank.BESIDE: "It runs beside the open change.",
    Rank.CHANGE: "It supersedes the open change, and is refused during a rollout or a move.",
    Rank.CURE: (
        "It supersedes the open change. It ends a rollout or a move only if a missing node or a shortage holds that "
        "up, and if no work is lost."
    ),
    Rank.URGENT: "It ends any open change.",
}


def describe_operations() -> Iterator[str]:
    """Yield the page of operations."""
    yield "# Operations"
    yield (
        f"Each change to a cluster runs as an *operation*. [Changing a cluster]({_GUIDE}) has examples. This page says "
        "when Flowplane accepts each kind, how you cancel it, and how long its steps may take. "
        f"Some kinds have further preconditions, which [a preview]({_GUIDE}#previews) checks. For example, a protected "
        "cluster cannot be deleted, and a cluster that is moving can neither be backed up nor expand its disk."
    )
    yield "## The health that a request needs"
    yield "A refusal has the code `not_available`, and names the cause."
    yield table(("operations", "health"), _group(_describe_need))
    yield "## While another change is open"
    rollouts = ", ".join(_link_to(declared) for declared in KINDS.values() if declared.is_rollout)
    yield f"These operations are [rollouts]({_GUIDE}#during-a-rollout): {rollouts}."
    yield table(("operations", "what the new operation does"), _group(_describe_rank))
    yield "## Each operation"
    yield (
        "The *scope* is [the permission](roles.md#scopes) to request or retry the operation. Only operators request "
        "some operations, such as a restart. An operation takes only the steps that its cluster needs, and "
        f"[each step has a time limit]({_GUIDE}#deadlines). Each node of a rolling restart gets the full time, and a "
        f"step that is not listed gets {format_duration(ROLLOUT_TIMEOUT)}. From the first restart of a rollout on, its "
        "remaining steps share one limit."
    )
    for kind, declared in KINDS.items():
        yield f"### {declared.title}"
        yield "\n".join(f"- **{name}:** {text}" for name, text in _list_facts(kind, declared) if text)
        yield table(("step", "what it does", "time limit"), (_describe_step(*it) for it in declared.steps.items()))


def _group(describe: Callable[[Declaration], str]) -> Iterator[tuple[str, str]]:
    """Yield one row for all the operations on an existing cluster that have the same description."""
    links: dict[str, list[str]] = {}
    for declared in KINDS.values():
        if not declared.creates_cluster:
            links.setdefault(describe(declared), []).append(_link_to(declared))
    for text, names in links.items():
        yield ", ".join(names), text


def _link_to(declared: Declaration) -> str:
    return f"[{declared.title}](#{anchor_of(declared.title)})"


def _describe_need(declared: Declaration) -> str:
    if declared.may_cure_node:
        return f"{_NEEDS[declared.needs]} It is accepted if it may bring that node back, or no longer needs the node."
    return _NEEDS[declared.needs]


def _describe_rank(declared: Declaration) -> str:
    if declared.needs_idle_cluster:
        return "It is refused while any other operation is open."
    if declared.ends_move and declared.rank is Rank.BESIDE:
        return "It ends a move, and runs beside any other change."
    if declared.ends_move and declared.rank is Rank.CHANGE:
        return "It supersedes the open change, also a move, and is refused during a rollout."
    return _RANKS[declared.rank]


def _list_facts(kind: OperationKind, declared: Declaration) -> Iterator[tuple[str, str]]:
    yield "Kind in the API", code(kind.value)
    yield "Scope", code(declared.permission.value)
    yield "While an operator has suspended the cluster", "It is accepted." if declared.despite_suspension else ""
    yield "Cancelling", _describe_cancelling(declared)
    yield "At a deadline", _describe_lateness(declared)


def _describe_cancelling(declared: Declaration) -> str:
    if declared.completes_at_once:
        return "It completes at once, so there is nothing to cancel."
    if declared.undo is None:
        return "It cannot be cancelled."
    if isinstance(declared.undo, OperationKind):
        text = f"Flowplane starts the operation {_link_to(KINDS[declared.undo])}."
    elif declared.undo is Undo.ROLL_BACK:
        text = "Flowplane rolls the change back, unless the change is final."
    else:
        text = f"The {declared.noun} stops."
    if declared.point_of_no_return:
        text += f" You cannot cancel once the step {code(declared.point_of_no_return[0].value)} has begun."
    return text


def _describe_lateness(declared: Declaration) -> str:
    stays_open = "stays open with an error, and operators get an alert. Nothing is undone."
    if not declared.steps:
        return ""
    if declared.undo is Undo.ROLL_BACK or declared.is_planned_move:
        return f"It fails, and is rolled back. If it can no longer be undone, it {stays_open}"
    if not declared.fails_when_late:
        return f"It {stays_open}"
    if declared.rank is Rank.BESIDE:
        return "It fails with `deadline_missed`."
    return (
        "It fails with `deadline_missed`, but the request stays in force. Once the cause is gone, Flowplane retries "
        "the operation by itself."
    )


def _describe_step(step: StepKind, limit: timedelta | None) -> tuple[str, str, str]:
    return code(step.value), declaration_of_step(step).title, format_duration(limit) if limit else "none"
