"""Finds the flows on which tokens have reached a joining gateway. Camunda 7 only counts them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.joins import find_open_flows, list_incoming
from flowplane_engine.core.imports.documents import LOOP_SUFFIX, CannotMove, read_time

if TYPE_CHECKING:
    from flowplane_engine.core.imports.documents import PastActivity
    from flowplane_engine.core.imports.outline import Token
    from flowplane_engine.languages.bpmn.graph import Element


def find_arrived_flows(scope: Token, gateway: Element, history: list[PastActivity]) -> list[int]:
    """Return one flow for each token at a gateway. Raises `CannotMove`."""
    count = sum(token.element is gateway for token in scope.children)
    still_open = find_open_flows(gateway, {token.element for token in scope.children})
    closed = [flow for flow in list_incoming(gateway) if flow.index not in still_open]
    # These have ended since the gateway last fired. A branch that was skipped or has died has none.
    ended = _list_ended_since(scope, gateway, history)
    likely = [flow for flow in closed if flow.source.id in ended]
    if len(closed) == count:
        return [flow.index for flow in closed]
    if len(likely) == count:
        return [flow.index for flow in likely]
    if gateway.upstream and len(closed) > count:
        # An inclusive gateway waits for none of these, so the choice changes no path.
        closed.sort(key=lambda flow: (flow not in likely, not flow.source.is_unconditional))
        return [flow.index for flow in closed[:count]]
    raise CannotMove(f"The source does not tell on which flows its tokens have reached {gateway.label}.")


def _list_ended_since(scope: Token, gateway: Element, history: list[PastActivity]) -> set[str]:
    ends = [
        (past.activity_id.removesuffix(LOOP_SUFFIX), read_time(past.end_time))
        for past in history
        if past.end_time and past.parent_activity_instance_id == scope.id
    ]
    fired_at = max((time for activity_id, time in ends if activity_id == gateway.id), default=0)
    return {activity_id for activity_id, time in ends if time > fired_at}
