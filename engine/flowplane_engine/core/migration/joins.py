"""Migrates the tokens that wait at joining gateways. The state knows each by the position of its flow in the file."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from flowplane_engine.core.flow.joins import (
    describe_blocked_join,
    describe_missing_token,
    find_blocked_joins,
    find_open_flows,
    is_about_blocked_join,
    list_incoming,
    report_blocked_join,
)
from flowplane_engine.core.migration.mapping import refuse
from flowplane_engine.core.migration.notices import Notice, NoticeKind
from flowplane_engine.core.records.events import ElementLeft, Exit, Step, TokenArrived
from flowplane_engine.core.tables.instances import Incident
from flowplane_engine.languages.bpmn.reading.precomputed import find_flows_into
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.migration.mapping import ElementMapping
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element, SequenceFlow


@dataclass(slots=True)
class JoinPlan:
    """The instances of one gateway in one scope, the oldest first.

    Attributes:
        flows: the new position of each flow on which a token has arrived.
        lacks_token: the gateway will wait for a flow that no token can reach.
    """

    scope: ElementInstance
    instances: list[ElementInstance]
    target: Element
    flows: dict[int, int]
    lacks_token: bool = False

    @property
    def is_replaced(self) -> bool:
        """Whether the gateway's instances must be replaced, because no event moves a token to another flow."""
        return any(old != new for old, new in self.flows.items())


def plan_joins(mapping: ElementMapping, scope: ElementInstance) -> Iterator[JoinPlan]:
    """Yield a plan for each gateway in a scope at which tokens wait. Raises `CommandRejected`."""
    targets = set()
    for gateway, group in scope.group_children().items():
        # A gateway whose listeners are running has stopped waiting.
        instances = [join for join in group.values() if join.arrived_flows and join.listening is None]
        if not instances:
            continue
        target = mapping.require(gateway)
        if target in targets:
            raise refuse(f"Tokens wait at two gateways that would both become {target.label}.")
        targets.add(target)
        if target.incoming < gateway.incoming:
            raise refuse(f"Tokens wait at {gateway.label}, which has fewer incoming flows in the target version.")
        taken: set[int] = set()
        for instance in instances:
            taken.update(instance.arrived_flows)
        plan = JoinPlan(scope, instances, target, _match_flows(mapping, gateway, target, taken))
        if not target.upstream and not _has_fired(instances[0]):
            _check_missing_tokens(mapping, gateway, plan)
        if target.upstream:
            _check_shared_flows(mapping, gateway, plan)
        yield plan


def move_tokens(tokens: Tokens, plan: JoinPlan) -> None:
    """Carry out a plan once the rest of its scope has migrated."""
    if plan.is_replaced:
        instances = [_replace(tokens, join, plan) for join in plan.instances]
    else:
        instances = plan.instances
    oldest = instances[0]
    if _has_fired(oldest):
        return
    # An earlier migration may have reported a missing token, which is checked again.
    incidents = [wait for wait in oldest.waits if isinstance(wait, Incident)]
    for incident in incidents:
        tokens.end_wait(incident)
    # In the target version, the tokens that an inclusive gateway waits for may no longer lead to it.
    if plan.target.upstream or plan.lacks_token or incidents:
        tokens.steps.append((oldest, Step.CONTINUE))


def notice_joins_ahead(mapping: ElementMapping, scope: ElementInstance) -> None:
    """Add a notice for each parallel gateway ahead of a scope's tokens that can get only some of its tokens."""
    for gateway, reached in _find_blocked_in_target(mapping, scope).items():
        mapping.notices.add(Notice(NoticeKind.JOIN, gateway.id, describe_missing_token(gateway, reached)))


def blocks_join_ahead(mapping: ElementMapping, scope: ElementInstance) -> bool:
    """Return whether the migration causes a parallel gateway ahead of a scope's tokens to lack a token."""
    blocked = _find_blocked_in_target(mapping, scope)
    if not blocked:
        return False
    blocked_before = find_blocked_joins(scope.element, scope.group_children())
    return bool(blocked.keys() - map(mapping.find, blocked_before))


def update_scope_incident(tokens: Tokens, scope: ElementInstance, *, is_newly_blocked: bool) -> None:
    """Report a gateway that this migration has blocked, or end the incident of one that it has freed."""
    for wait in scope.waits:
        if is_about_blocked_join(wait) and (is_newly_blocked or not describe_blocked_join(scope)):
            tokens.end_wait(wait)
    if is_newly_blocked:
        report_blocked_join(tokens, scope)


def _find_blocked_in_target(mapping: ElementMapping, scope: ElementInstance) -> dict[Element, set[int]]:
    if scope.is_compensating or scope.is_cancelled or scope.element.call is not None:
        # Its children take no sequence flows of this process.
        return {}
    active = {mapping.require(element) for element in scope.group_children()}
    return find_blocked_joins(mapping.require(scope.element), active)


def _has_fired(join: ElementInstance) -> bool:
    """Return whether a gateway has its tokens, and its last step is blocked or postponed."""
    return any(getattr(wait, "step", None) is Step.FINISH for wait in join.waits)


def _replace(tokens: Tokens, old: ElementInstance, plan: JoinPlan) -> ElementInstance:
    waits = old.waits
    variables = old.variables
    is_finishing = _has_fired(old)
    # The gateway has not ended, so what `Tokens.leave` sets off must not happen.
    tokens.emit(ElementLeft(old.key, Exit.TERMINATED))
    new = tokens.place(plan.scope, plan.target, plan.flows[old.arrived_flows[0]])
    for index in old.arrived_flows:
        tokens.emit(TokenArrived(new.key, plan.flows[index]))
    if variables != NO_VARIABLES:
        tokens.write(new.key, variables, types=old.types)
    incidents = [wait for wait in waits if isinstance(wait, Incident)]
    for incident in incidents:
        tokens.raise_incident(new, incident.reason, incident.message, incident.step)
    if is_finishing and not incidents:
        tokens.steps.append((new, Step.FINISH))
    return new


def _match_flows(mapping: ElementMapping, gateway: Element, target: Element, taken: Collection[int]) -> dict[int, int]:
    old_flows = list_incoming(gateway)
    new_flows = list_incoming(target)
    found = {flow.index: _match_flow(mapping, flow, new_flows) for flow in old_flows}
    unmatched = [flow for flow in old_flows if found[flow.index] is None]
    free = [flow for flow in new_flows if flow not in found.values()]
    if len(unmatched) == len(free) == 1 and unmatched[0].id not in mapping.ids:
        found[unmatched[0].index] = free[0]
    positions: dict[int, int] = {}
    for flow in old_flows:
        if flow.index not in taken:
            continue
        new = found[flow.index]
        if new is None or new.index in positions.values():
            raise refuse(
                f"A token waits at {gateway.label} on the sequence flow {flow.id!r}. "
                f"Map that flow to an incoming flow of {target.label} that gets no other waiting token."
            )
        positions[flow.index] = new.index
    return positions


def _match_flow(mapping: ElementMapping, flow: SequenceFlow, candidates: list[SequenceFlow]) -> SequenceFlow | None:
    """Return a flow's counterpart: by its mapping, or else the only one that its source leads to, or else by its id."""
    if flow.id in mapping.ids:
        return next((new for new in candidates if new.id == mapping.ids[flow.id]), None)
    same_id = next((new for new in candidates if new.id and new.id == flow.id), None)
    source = mapping.find(flow.source)
    if source is None or (same_id is not None and same_id.source is source):
        return same_id
    fitting = [new for new in candidates if new.source is source]
    if not fitting:
        reached = find_flows_into(candidates[0].target, source)
        fitting = [new for new in candidates if new.index in reached]
    if len(fitting) == 1:
        return fitting[0]
    return same_id


def _check_shared_flows(mapping: ElementMapping, gateway: Element, plan: JoinPlan) -> None:
    """Refuse to guess a flow that the token of another branch will take too. An inclusive gateway would fire twice."""
    guessed = [flow for flow in list_incoming(gateway) if flow.index in plan.flows and flow.id not in mapping.ids]
    for element in plan.scope.group_children():
        before = find_open_flows(gateway, [element])
        after = find_open_flows(plan.target, [mapping.require(element)])
        for flow in guessed:
            if before and flow.index not in before and after == {plan.flows[flow.index]}:
                raise refuse(
                    f"A token waits at {gateway.label} on the sequence flow {flow.id!r}. In the target version, the "
                    f"token at {element.label} is on the same branch, so the gateway would continue twice. "
                    f"Map that flow to another incoming flow of {plan.target.label}."
                )


def _check_missing_tokens(mapping: ElementMapping, gateway: Element, plan: JoinPlan) -> None:
    """Refuse a parallel gateway that the migration would leave waiting for ever, unless the caller has mapped it."""
    active = plan.scope.group_children()
    reached = find_open_flows(plan.target, map(mapping.require, active)).union(plan.flows.values())
    reached_before = find_open_flows(gateway, active).union(plan.flows)
    if gateway.upstream:
        missing_before = 0
    else:
        missing_before = gateway.incoming - len(reached_before)
    if plan.target.incoming - len(reached) <= missing_before:
        return
    message = describe_missing_token(plan.target, reached)
    if mapping.ids.keys().isdisjoint([gateway.id, *(flow.id for flow in list_incoming(gateway))]):
        raise refuse(f"{message} To migrate first and add that token afterwards, map the gateway {gateway.label}.")
    mapping.notices.add(Notice(NoticeKind.JOIN, gateway.id, f"{message} It gets an incident until you add that token."))
    plan.lacks_token = True
