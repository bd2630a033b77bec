"""Evaluates the parameters, listeners and call mappings of Camunda 7, and then writes their variables together."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.command_limits import has_room, require_room
from flowplane_engine.core.records.causes import FROM_INPUT
from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.variables.juel_host import JuelHost, encode_stored
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.juel import JuelExpression, Stored, store_list, store_map
from flowplane_engine.languages.variable_json import join

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings, Transfer, Value
    from flowplane_engine.languages.bpmn.graph import Element, SequenceFlow


_NULL: Final = Stored(b"null", "Null")
# What copying a variable costs, in the steps of a context's budget.
_COPY_STEPS: Final = 5
_FAILED_END: Final = (
    "An interrupted element could not finish its end listeners and output parameters, and they will not run again. "
    "Set the variables that they should have set, and then retry."
)


class JuelStep:
    """The expressions of one step, which share one budget. Each method may raise `EvaluationError`."""

    def __init__(self, tokens: Tokens, instance: ElementInstance) -> None:
        self._tokens = tokens
        self.instance = instance
        state = tokens.state
        self.host = JuelHost(state.open_scopes, instance, state.controls.tenant_id)
        self.context = Context(
            {}, tokens.moments.find_now(instance), state.cluster_variables.platform, state.controls.time_zone
        )
        self.context.host = self.host
        self.context.instance = instance
        tokens.contexts.append(self.context)

    def start(self, settings: Settings) -> None:
        """Evaluate the input parameters, the start listeners, and a task's expression."""
        self.map_inputs(settings)
        self.start_work(settings)

    def map_inputs(self, settings: Settings) -> None:
        """Evaluate the input parameters, which do not see each other."""
        for name, value in [(name, self._evaluate(value)) for name, value in self._select(settings.inputs)]:
            self.host.set_variable(name, value, is_local=True)

    def start_work(self, settings: Settings) -> None:
        """Evaluate the rest of `start`."""
        self.notify("start", settings.listeners.get("start", ()))
        if settings.expression is not None:
            result = settings.expression.evaluate_stored(self.context)
            if settings.result_name:
                self.host.set_variable(settings.result_name, result, is_local=False)

    def end(self, instance: ElementInstance, settings: Settings) -> None:
        """Evaluate an instance's end listeners, and then its output parameters."""
        self.host.instance = instance
        # In Camunda 7, each token at a joining gateway is an instance of its own.
        for _ in range(len(instance.arrived_flows) or 1):
            self.notify("end", settings.listeners.get("end", ()))
        for name, value in self._select(settings.outputs):
            self.set_at(instance.parent or instance, name, self._evaluate(value))

    def take(self, flow: SequenceFlow, settings: Settings) -> None:
        """Evaluate the listeners of an element's outgoing flow. A joining gateway starts with each token."""
        self.host.flow_id = flow.id
        self.host.element = flow.source
        self.notify("take", settings.flow_listeners.get(flow.id, ()))
        if flow.target.behavior is Behavior.JOIN and flow.target.camunda7 is not None:
            self.host.element = flow.target
            self.notify("start", flow.target.camunda7.listeners.get("start", ()))
        self.host.element = None

    def notify(self, event_name: str, listeners: Sequence[JuelExpression]) -> None:
        """Evaluate listeners."""
        self.host.event_name = event_name
        for listener in self._select(listeners, are_listeners=True):
            listener.evaluate(self.context)
        self.host.event_name = ""

    def _select[T](self, parts: Sequence[T], *, are_listeners: bool = False) -> Sequence[T]:
        if self._tokens.instructed is None:
            return parts
        return self._tokens.instructed.select(self.instance, parts, are_listeners=are_listeners)

    def set_at(self, instance: ElementInstance, name: str, value: Stored, *, is_local: bool = False) -> None:
        """Set a variable as an expression at another instance would."""
        before = self.host.instance
        self.host.instance = instance
        self.host.set_variable(name, value, is_local=is_local)
        self.host.instance = before

    def _evaluate(self, value: Value) -> Stored:
        if value is None:
            return _NULL
        if isinstance(value, JuelExpression):
            return value.evaluate_stored(self.context)
        if isinstance(value, list):
            return store_list([self._evaluate(item) for item in value], self.context)
        entries = {key.evaluate(self.context, "string"): self._evaluate(item) for key, item in value}
        return store_map(dict(sorted(entries.items())), "Object:java.util.TreeMap", self.context)

    def read_transfers(self, transfers: Sequence[Transfer]) -> dict[str, Stored]:
        """Return the variables that mappings pass on. A variable that is missing passes null."""
        variables: dict[str, Stored] = {}
        for source, target, is_local in transfers:
            if source is None:
                variables |= {name: self._copy(name, is_local) for name in self.host.list_names(is_local=is_local)}
            elif isinstance(source, str):
                variables[target] = self._copy(source, is_local)
            else:
                variables[target] = source.evaluate_stored(self.context)
        return variables

    def _copy(self, name: str, is_local: bool) -> Stored:
        value = self.host.get_variable(name, is_local=is_local) or _NULL
        self.context.spend(_COPY_STEPS, len(value.json))
        return value

    def return_variables(self, called: ElementInstance) -> None:
        """Evaluate the `out` mappings of the call activity that has started a process instance, if there are any."""
        caller = called.parent
        if caller is None or caller.element.camunda7 is None:
            return
        self.host.instance = called
        for transfer in caller.element.camunda7.returned:
            for name, value in self.read_transfers([transfer]).items():
                self.set_at(caller, name, value, is_local=transfer.is_local)

    def prepare_catch(self, owner: ElementInstance, catcher: Element, code: str, message: str) -> None:
        """Set the variables for an error or escalation: those of the calls that it leaves, its code and its message."""
        self._return_up_to(owner)
        if settings := (catcher.start or catcher).camunda7:
            for name, text in ((settings.code_name, code), (settings.message_name, message)):
                if name:
                    self.set_at(owner, name, Stored(join(text or None)))

    def prepare_miss(self) -> None:
        """Camunda 7 returns the variables of each call while it looks for a catcher, even if it then finds none."""
        # These calls go on, and each evaluates its mappings again at its end, where a failure is an incident.
        with suppress(EvaluationError):
            self._return_up_to(self.instance.root)

    def _return_up_to(self, owner: ElementInstance) -> None:
        scope = self.instance
        while scope is not owner and scope.parent is not None:
            if scope.is_process_instance:
                self.return_variables(scope)
            scope = scope.parent

    def plan_writes(self, check: Callable[[Tokens, ElementInstance, bytes], None] = require_room) -> Callable[[], None]:
        """Check that the variables fit, and return what writes them."""
        patches = [(scope, encode_stored(variables)) for scope, variables in self.host.writes.items()]
        for scope, patch in patches:
            check(self._tokens, scope, patch)

        def write() -> None:
            for scope, patch in patches:
                is_input = scope is self.instance and not scope.is_process_instance
                self._tokens.write(scope.key, patch, FROM_INPUT if is_input else self.instance.key)

        return write


def end_interrupted(tokens: Tokens, instances: Sequence[ElementInstance]) -> str:
    """Evaluate the end listeners and output parameters of what the model is about to interrupt, as Camunda 7 does.

    An interruption cannot wait for an incident. So this returns what has failed, if anything, for `continue_after`.
    """
    if not instances or instances[0].element.camunda7 is None:
        return ""
    step = JuelStep(tokens, instances[0])
    problems = []
    for instance in instances:
        for inner in reversed(list(instance.walk())):
            settings = inner.element.camunda7
            if settings is None or inner.is_compensating:
                continue
            if inner.arrived_flows or not settings.starts_late:
                try:
                    step.end(inner, settings)
                except EvaluationError as error:
                    problems.append(f"At {inner.element.label}: {error}.")
    for scope, variables in step.host.writes.items():
        patch = encode_stored(variables)
        if has_room(scope, patch):
            tokens.write(scope.key, patch, step.instance.key)
        else:
            problems.append(f"The variables for {scope.element.label} are too large.")
    return " ".join(dict.fromkeys(problems))


def continue_after(tokens: Tokens, problem: str, instance: ElementInstance, step: Step) -> None:
    """Queue the step that follows an interruption, or hold it with an incident if `end_interrupted` had a problem."""
    if problem:
        tokens.raise_incident(instance, IncidentReason.EVALUATION, f"{_FAILED_END} {problem}", step)
    else:
        tokens.steps.append((instance, step))
