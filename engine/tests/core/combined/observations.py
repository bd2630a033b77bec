"""Describes the tokens and variables of the engine and of the reference interpreter in one form.

A token's address is its path, such as `process/scope-3#2/task-5` in the second active instance of `scope-3`.
"""

import json
from collections import Counter
from collections.abc import Callable
from typing import Any

from flowplane_engine.core.records.events import ListeningChanged
from flowplane_engine.core.tables.instances import (
    ElementInstance,
    Incident,
    Job,
    MessageSubscription,
    SignalSubscription,
    Timer,
)
from flowplane_engine.core.variables.values import visible_json
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from tests.core.combined.versions import original_id
from tests.core.scenario import NOON, Scenario
from tests.reference.interpreter import USER_TASK, Interpreter
from tests.reference.tokens import Token

# The facts about each token, by its address.
Observation = dict[str, dict[str, Any]]


def address_tokens(interpreter: Interpreter) -> dict[str, Token]:
    return {} if interpreter.root.has_ended else _assign_addresses(interpreter.root, lambda token: token.children)


def address_instances(scenario: Scenario, key: int) -> dict[str, ElementInstance]:
    root = scenario.engine.state.instances.get(key)

    def rank_by_firing(instance: ElementInstance) -> int:
        """A join's instance exists from its first token on, but the interpreter's token only once the join fires."""
        if instance.element.behavior is not Behavior.JOIN or not instance.listening:
            return 0
        return [event.key for event in scenario.log if isinstance(event, ListeningChanged)].index(instance.key)

    return _assign_addresses(root, lambda it: sorted(_list_visible_children(it), key=rank_by_firing)) if root else {}


def observe_reference(interpreter: Interpreter) -> Observation:
    observation = {}
    for address, token in address_tokens(interpreter).items():
        waits = [it.trigger for it in token.subscriptions if not it.has_expired]
        if token.job_type:
            waits.append(("job", token.job_type, (token.listener_event or "").lower()))
        if token.has_incident:
            waits.append(("incident",))
        observation[address] = {
            "element": token.element.id,
            "waits": sorted(waits),
            "tokens at joins": sorted((flow.source.id, flow.target.id) for flow in token.arrivals),
            "variables": token.read_variables(),
        }
        if is_ending_item(token):
            del observation[address]["variables"]
    return observation or {"result": {"variables": interpreter.result}}


def observe_engine(scenario: Scenario, key: int) -> Observation:
    observation = {}
    for address, instance in address_instances(scenario, key).items():
        job = find_job(instance)
        joins = [child for child in instance.children if is_waiting_join(child)]
        waits = [wait for wait in instance.waits if not reports_blocked_join(wait)]
        observation[address] = {
            "element": instance.element.id,
            "waits": sorted(_describe_wait(it) for it in waits if it is job or not isinstance(it, Job)),
            "tokens at joins": sorted(flow for join in joins for flow in _list_taken_flows(join)),
            "variables": scenario.job_variables(job) if job else json.loads(visible_json(instance)),
        }
    return observation or {"result": {"variables": scenario.results[key]}}


def describe_differences(expected: Observation, found: Observation) -> list[str]:
    lines = [f"{address} is missing: {facts}" for address, facts in expected.items() if address not in found]
    lines += [f"{address} is unexpected: {facts}" for address, facts in found.items() if address not in expected]
    for address in sorted(expected.keys() & found.keys()):
        for fact in expected[address]:
            right = expected[address][fact]
            actual = found[address][fact]
            if isinstance(right, dict) and isinstance(actual, dict):
                right, actual = _subtract(right, actual), _subtract(actual, right)
            if right != actual:
                lines.append(f"{address}, {fact}: expected {right}, found {actual}")
    return lines


def find_job(instance: ElementInstance) -> Job | None:
    """Return the job that can be worked on. A user task waits for its listener's job."""
    jobs = [wait for wait in instance.waits if isinstance(wait, Job)]
    return max(jobs, key=lambda job: job.listener_event, default=None)


def is_ending_item(token: Token) -> bool:
    """Such an item races with the other items for the shared variables, so what it sees is not defined."""
    return token.is_item and token.listener_event == "end"


def is_waiting_join(instance: ElementInstance) -> bool:
    return bool(instance.arrived_flows) and not instance.waits


def reports_blocked_join(wait: object) -> bool:
    """The documentation has no such incident: there, a join that a migration has blocked just waits."""
    return isinstance(wait, Incident) and bool(wait.owner.children) and "no token can reach" in wait.message


def _assign_addresses(token: Any, list_children: Callable[[Any], list[Any]], address: str = "process") -> dict:
    addresses = {address: token}
    counts: Counter[str] = Counter()
    for child in list_children(token):
        name = original_id(child.element.id)
        counts[name] += 1
        suffix = f"#{counts[name]}" if counts[name] > 1 else ""
        addresses |= _assign_addresses(child, list_children, f"{address}/{name}{suffix}")
    return addresses


def _list_visible_children(instance: ElementInstance) -> list[ElementInstance]:
    """Leave out the engine's bookkeeping: compensated activities, joins, and a start event that has not begun."""
    children = []
    for child in instance.children:
        if child.is_compensating:
            children += _list_visible_children(child)
        elif not is_waiting_join(child) and (child.waits or child.children or not instance.listening):
            children.append(child)
    return children


def _list_taken_flows(join: ElementInstance) -> list[tuple[str, str]]:
    return [
        (source.id, join.element.id)
        for source in join.element.process.elements
        for flow in source.outgoing
        if flow.target is join.element and flow.index in join.arrived_flows
    ]


def _describe_wait(wait: object) -> tuple[Any, ...]:
    match wait:
        case Job():
            event = wait.listener_event.name.lower().replace("_", "") if wait.listener_event else ""
            return ("job", USER_TASK if wait.type == NATIVE_USER_TASK_TYPE else wait.type, event)
        case MessageSubscription():
            return ("message", wait.name, wait.correlation_key)
        case SignalSubscription():
            return ("signal", wait.name)
        case Timer():
            return ("timer", wait.due - NOON)
        case Incident():
            return ("incident",)
    return (type(wait).__name__,)


def _subtract(variables: dict[str, Any], others: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in variables.items() if name not in others or others[name] != value}
