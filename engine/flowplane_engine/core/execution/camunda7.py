"""The parts of a step in which a Camunda 7 model differs. Tokens move by the same rules in both dialects."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.execution.calls import find_inherited_id
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.tasks.user_tasks import decode_headers, prepare_headers
from flowplane_engine.core.variables.juel_host import encode_stored
from flowplane_engine.languages.bpmn.graph import EventType
from flowplane_engine.languages.dmn.camunda7_objects import read_stored
from flowplane_engine.languages.feel import EvaluationError, decode_json
from flowplane_engine.languages.feel.lazy_variables import LazyVariables
from flowplane_engine.languages.juel import JuelExpression, Stored, list_items
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, split_list

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.juel_steps import JuelStep
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.variables.juel_host import JuelHost
    from flowplane_engine.core.waits.catching import EventCatcher, PlannedWait
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings
    from flowplane_engine.languages.bpmn.graph import Element, Loop, Process
    from flowplane_engine.languages.feel import Context

THROWN_TYPES: Final = (EventType.SIGNAL, EventType.ERROR, EventType.ESCALATION)
# The result of an item that an uncaught error has ended. Camunda 7 collects no other results.
FAILED_ITEM: Final = b"false"
_MAX_BUSINESS_KEY_LENGTH: Final = 255
_CARDINALITY: Final = re.compile(r"([0-9]{1,6})(\.[0-9]+)?")


def start_with_waits(catcher: EventCatcher, step: JuelStep, settings: Settings) -> list[PlannedWait]:
    """Evaluate an element's start, and what it waits for.

    Camunda 7 names messages and signals before the input parameters, and sets timers before the start listeners.
    What fails there is evaluated after both.
    """
    events = step.instance.element.catches
    planned: dict[Element, list[PlannedWait]] = {}

    def try_to_plan(*types: EventType) -> None:
        for element in events:
            if element.event is not None and element.event.type in types:
                with suppress(EvaluationError, CannotContinue):
                    planned[element] = catcher.plan_waits([element], step.context, step.instance)

    try_to_plan(EventType.MESSAGE, EventType.SIGNAL)
    step.map_inputs(settings)
    try_to_plan(EventType.TIMER)
    step.start_work(settings)
    waits = []
    for element in events:
        waits += planned.get(element) or catcher.plan_waits([element], step.context, step.instance)
    return waits


def notify_creation(tokens: Tokens, settings: Settings, context: Context, headers: bytes) -> bytes:
    """Evaluate the listeners for a user task's creation, and return its headers with their changes."""
    if "create" not in settings.listeners:
        return headers
    host: JuelHost = context.host
    host.task_key = tokens.state.next_key()
    host.task_headers = decode_headers(headers)
    host.event_name = "create"
    listeners = settings.listeners["create"]
    if tokens.instructed is not None:
        listeners = tokens.instructed.select(host.instance, listeners, are_listeners=True)
    for listener in listeners:
        listener.evaluate(context)
    return prepare_headers(join(host.task_headers), tokens.state.now)


def read_decision_variables(context: Context, zone: str, *, for_camunda7: bool) -> None:
    """Give FEEL the variables that JUEL sees, with the Dates as local times of a zone."""
    host: JuelHost = context.host

    @cache
    def decode(name: str, _: None) -> Any:
        stored = host.get_variable(name, is_local=False)
        assert stored is not None
        context.spend(1 + len(stored.json) // 20)
        return read_stored(stored, zone, context, for_camunda7=for_camunda7)

    context.variables = LazyVariables({}, dict.fromkeys(host.list_names(is_local=False)), decode)


def plan_call(tokens: Tokens, step: JuelStep, settings: Settings, process: Process) -> Callable[[], None]:
    """Evaluate what a call activity passes on, and return what starts the process."""
    instance = step.instance
    variables = encode_stored(step.read_transfers(settings.passed))
    tokens.budgets.require_growth(instance, len(variables))
    business_key = ""
    if settings.business_key is not None:
        business_key = settings.business_key.evaluate(step.context, "string", "null") or ""
    if len(business_key) > _MAX_BUSINESS_KEY_LENGTH:
        raise CannotContinue(IncidentReason.LIMIT, f"A business key has at most {_MAX_BUSINESS_KEY_LENGTH} characters.")

    def start() -> None:
        caller = instance.process_instance
        own_id = business_key or find_inherited_id(caller)
        called = tokens.start(
            process,
            variables,
            parent_key=instance.key,
            traceparent=caller.traceparent,
            # A Camunda 7 process would read a stored id as its business key, which it never inherits.
            business_id=business_key if process.is_camunda7 else own_id or "",
            lacks_business_id=own_id == "",
        )
        tokens.begin(called)

    return start


def plan_throw(tokens: Tokens, catcher: EventCatcher, step: JuelStep, settings: Settings) -> Callable[[], None]:
    """Evaluate a signal, error or escalation, and return what throws it. An error that nothing catches is no fault."""
    instance = step.instance
    event = instance.element.event
    assert event is not None
    name = event.name.evaluate(step.context, "string")
    passed = step.read_transfers(settings.passed)
    payload = encode_stored({name: _admit(tokens, value) for name, value in passed.items()})
    message = ""
    if settings.error_message is not None:
        message = settings.error_message.evaluate_text(step.context) or ""
    found = None
    if event.type is not EventType.SIGNAL:
        found = catcher.find_catcher(instance, event.type, name)
    if found is not None:
        step.prepare_catch(*found, name, message)
    elif event.type is not EventType.SIGNAL:
        step.prepare_miss()

    def throw() -> None:
        if event.type is EventType.SIGNAL:
            catcher.throw_signal(instance, name, payload)
        elif found is not None:
            catcher.trigger(*found, NO_VARIABLES)
        if instance.key in tokens.state.instances:
            tokens.steps.append((instance, Step.FINISH))

    return throw


# Multi-instance activities --------------------------------------------------------------------------------------------


def _admit(tokens: Tokens, value: Stored) -> Stored:
    """Return a value that is kept outside a scope, and so does not pass `Tokens.write`."""
    return Stored(value.json, tokens.admit_type(value.type))


def read_items(tokens: Tokens, loop: Loop, settings: Settings, context: Context) -> list[Stored]:
    """Evaluate a loop's items, and set its counters."""
    host: JuelHost = context.host
    expression = loop.items
    assert isinstance(expression, JuelExpression)
    if settings.has_cardinality:
        count = _CARDINALITY.fullmatch(expression.evaluate_text(context) or "")
        if count is None:
            raise EvaluationError(f"The cardinality {expression.text!r} must be a number from 0 to 999,999.")
        items = [Stored(b"0")] * int(count[1])
    else:
        if expression.is_constant:
            collection = host.get_variable(expression.text, is_local=False)
        else:
            collection = expression.evaluate_stored(context)
        if collection is None or not collection.json.startswith(b"["):
            raise EvaluationError(f"The collection {expression.text!r} is missing, or is not a list.")
        items = [_admit(tokens, item) for item in list_items(collection)]
    context.spend(0, sum(len(item.type) + len(',[,""]') for item in items))
    host.set_variable("nrOfInstances", Stored(join(len(items))), is_local=True)
    for name, value in _count_items(loop, len(items), 0).items():
        host.set_variable(name, value, is_local=True)
    return items


def encode_items(items: list[Stored]) -> bytes:
    """Return a loop's items as JSON, each as a pair of its value and its type."""
    return b"[%b]" % b",".join(b"[%b,%b]" % (item.json, join(item.type)) for item in items)


def describe_item(loop: Loop, index: int, pair: bytes) -> bytes:
    """Return the local variables of one of `encode_items`."""
    variables = {"loopCounter": Stored(join(index))}
    if loop.item_name:
        value, item_type = split_list(pair)
        variables[loop.item_name] = Stored(value, decode_json(item_type))
    return encode_stored(variables)


def complete_item(step: JuelStep, body: ElementInstance) -> bool:
    """Count an item as completed, and return whether the completion condition holds."""
    loop = body.element.loop
    assert loop is not None
    assert body.loop is not None
    completed = body.entered_children - body.child_count + 1 - body.loop.terminated_count
    for name, value in _count_items(loop, len(body.loop.items) - body.loop.terminated_count, completed).items():
        step.set_at(body, name, value, is_local=True)
    if loop.completion_condition is None:
        return False
    # In Camunda 7, the item's other local variables have ended by now. Only a condition that fails there sees them.
    step.host.leave_item(body, "loopCounter", loop.item_name)
    with suppress(EvaluationError):
        return bool(loop.completion_condition.evaluate(step.context, "boolean"))
    step.host.instance = step.instance
    return bool(loop.completion_condition.evaluate(step.context, "boolean"))


def discount_failed_items(step: JuelStep, body: ElementInstance) -> None:
    """Leave a completed loop with the number of items to compensate as its count of completed ones."""
    assert body.loop is not None
    counter = step.host.get_variable("nrOfCompletedInstances", is_local=True)
    if (failed := body.loop.results.count(FAILED_ITEM)) and counter and counter.json.isdigit():
        step.set_at(body, "nrOfCompletedInstances", Stored(join(max(int(counter.json) - failed, 0))), is_local=True)


def _count_items(loop: Loop, total: int, completed: int) -> dict[str, Stored]:
    active = 1 if loop.is_sequential else total - completed
    return {"nrOfCompletedInstances": Stored(join(completed)), "nrOfActiveInstances": Stored(join(active))}
