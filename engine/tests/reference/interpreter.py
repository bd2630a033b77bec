"""A small, slow BPMN interpreter that says what the engine should do. It shares no code with the engine.

Its rules come from Camunda 8's documentation (the pages below modeler/bpmn, and concepts/variables, messages and
execution-listeners), and from the differences that docs/build states. Change a rule only if one of those says so, and
never because the engine does something else.
"""

from collections import deque
from contextlib import suppress
from typing import Any

from tests.reference.expressions import Variables, apply_mappings, evaluate
from tests.reference.model import Element, Flow, Model
from tests.reference.tokens import Steps, Subscription, Token, Undefined, collect_variables, propagate

USER_TASK = "user task"


class Interpreter:
    """Runs one process instance and the instances that it calls. Call `run` after each command.

    Attributes:
        result: The instance's variables, once it has completed.
        visited: The elements and flows that tokens have reached, and the events that they have waited for.
    """

    def __init__(self, models: list[Model], variables: Variables) -> None:
        """Start the last of the models."""
        self.models = {model.process.id: model for model in models}
        self.now_ms = 0
        self.result: Variables | None = None
        self.visited: set[Element | Flow] = set()
        self._agenda: deque[tuple[Token, Any]] = deque()
        self.root = self.activate(models[-1].process, None, variables)

    def list_tokens(self) -> list[Token]:
        return [] if self.root.has_ended else list(self.root.walk())

    def run(self) -> None:
        """Move all tokens until each of them waits."""
        while self._agenda or self._fire_join():
            token, value = self._agenda.popleft()
            if not token.has_ended:
                with suppress(StopIteration):
                    token.steps.send(value)

    # Commands ---------------------------------------------------------------------------------------------------------

    def complete_job(self, token: Token, variables: Variables) -> None:
        token.job_type = None
        token.listener_event = None
        self._agenda.append((token, variables))

    def throw_error(self, token: Token, code: str, variables: Variables) -> None:
        token.has_incident = not self._throw(token, "error", code, variables)

    def deliver(self, token: Token, subscription: Subscription, variables: Variables) -> None:
        """Let the message, signal or timer of a subscription occur."""
        subscription.has_expired = subscription.element.event.kind == "timer"
        self._catch(token, subscription.element, variables)

    # The life of a token ----------------------------------------------------------------------------------------------

    def add_token(self, element: Element, parent: Token | None) -> Token:
        token = Token(element, parent)
        token.is_body = element.is_multi_instance and not token.is_item
        if parent:
            parent.children.append(token)
        self.visited.add(element)
        self._agenda.append((token, None))
        return token

    def activate(
        self, element: Element, parent: Token | None, local: Variables | None = None, payload: Variables | None = None
    ) -> Token:
        """Enter an element. An event that has already occurred comes with its `payload`."""
        token = self.add_token(element, parent)
        token.variables.update(local or {})
        token.steps = self._run_body(token) if token.is_body else self._run_element(token, payload)
        return token

    def run_entered_scope(self, token: Token) -> Steps:
        """Run a subprocess that a modification enters: without input mappings, start listeners or start event."""
        self._begin_work(token)
        yield from self._wait_for_content(token)
        yield from self._complete(token, {})

    def _run_element(self, token: Token, payload: Variables | None) -> Steps:
        token.variables |= apply_mappings(token.element.inputs, token.read_variables(), {})
        yield from self._run_listeners(token, "start")
        self._begin_work(token)
        result = yield from self._work(token, payload)
        if not token.has_ended:
            yield from self._complete(token, result or {})

    def _begin_work(self, token: Token) -> None:
        token.is_working = True
        for event in token.list_catch_events():
            self.subscribe(token, event)

    def _work(self, token: Token, payload: Variables | None) -> Steps:
        """Do what is particular to the element's kind, and return its result variables."""
        element = token.element
        match element.kind:
            case "serviceTask":
                token.job_type = evaluate(element.settings["type"], token.read_variables())
                return (yield)
            case "userTask":
                yield from self._run_listeners(token, "creating")
                token.job_type = USER_TASK
                return (yield)
            case "scriptTask":
                value = evaluate(element.settings["expression"], token.read_variables())
                return {element.settings["resultVariable"]: value}
            case "receiveTask" | "intermediateCatchEvent" | "eventBasedGateway" if payload is None:
                return (yield)
            case "process" | "subProcess" | "eventSubProcess":
                self.activate(element.start_event, token, payload=payload)
                return (yield from self._wait_for_content(token))
            case "callActivity":
                return (yield from self._call(token))
            case "intermediateThrowEvent" | "endEvent":
                return (yield from self._run_throw_event(token))
        return payload

    def _wait_for_content(self, token: Token) -> Steps:
        while token.children or token.arrivals:
            yield

    def _complete(self, token: Token, result: Variables) -> Steps:
        token.is_working = False
        token.subscriptions.clear()
        if token.element.outputs:
            token.variables |= result
            outside = collect_variables(token.list_scopes()[1:])
            mapped = apply_mappings(token.element.outputs, token.read_variables(), outside)
            _write_outputs(token, mapped)
        else:
            propagate(result, token.list_scopes(), source="result")
        yield from self._run_listeners(token, "end")
        self._leave(token)

    def _run_listeners(self, token: Token, event: str) -> Steps:
        for job_type in token.element.listeners.get(event, []):
            token.job_type = evaluate(job_type, token.read_variables())
            token.listener_event = event
            variables = yield
            if event == "end":
                _write_outputs(token, variables)
            else:
                token.variables |= variables

    def _leave(self, token: Token) -> None:
        element = token.element
        scope = token.parent
        token.remove()
        if scope is None:
            self.result = token.variables
            return
        token.is_compensable = element.handler is not None and not token.is_item
        if token.is_compensable or (token.completed and not token.is_process and not token.compensated):
            scope.completed.append(token)
        if element.event.kind == "terminate":
            scope.remove_content()
        if not token.is_item:
            for flow in _choose_flows(token):
                self._take(flow, scope)
        if token.is_item or not (scope.children or scope.arrivals):
            self._agenda.append((scope, token))

    # Flows and joins --------------------------------------------------------------------------------------------------

    def _take(self, flow: Flow, scope: Token) -> None:
        self.visited.add(flow)
        if flow.target.kind in ("parallelGateway", "inclusiveGateway") and len(flow.target.incoming) > 1:
            scope.arrivals.append(flow)
        else:
            self.activate(flow.target, scope)

    def _fire_join(self) -> bool:
        """Activate one join that has all of its tokens, and return whether there was one."""
        for scope in self.list_tokens():
            for join in [flow.target for flow in scope.arrivals]:
                missing = [flow for flow in join.incoming if flow not in scope.arrivals]
                if missing and (join.kind == "parallelGateway" or _can_reach(scope, join, missing)):
                    continue
                for flow in set(join.incoming) - set(missing):
                    scope.arrivals.remove(flow)
                self.activate(join, scope)
                return True
        return False

    # Calls and multi-instance activities ------------------------------------------------------------------------------

    def _call(self, token: Token) -> Steps:
        settings = token.element.settings
        passes_all = settings.get("propagateAllParentVariables") != "false"
        passed = token.read_variables() if passes_all else token.variables
        self.activate(self.models[settings["processId"]].process, token, passed)
        child = yield
        returns_all = token.element.settings.get("propagateAllChildVariables") != "false"
        return child.variables if returns_all or token.element.outputs else {}

    def _run_body(self, body: Token) -> Steps:
        yield from self._run_listeners(body, "beforeAll")
        self._begin_work(body)
        settings = body.element.settings
        pending = deque(enumerate(evaluate(settings["inputCollection"], body.read_variables())))
        collection = settings.get("outputCollection")
        if collection:
            body.variables[collection] = [None] * len(pending)
        positions = {}
        completed_count = 0
        while pending or body.children:
            while pending and not (body.children and settings["isSequential"] == "true"):
                position, value = pending.popleft()
                positions[self._start_item(body, position, value)] = position
            item = yield
            completed_count += 1
            if collection:
                outputs = list(body.variables[collection])
                outputs[positions[item]] = evaluate(settings["outputElement"], item.read_variables())
                body.variables[collection] = outputs
            counts = {"numberOfCompletedInstances": completed_count, "numberOfActiveInstances": len(body.children)}
            if evaluate(settings.get("completionCondition", "=false"), item.read_variables() | counts):
                break
        body.remove_content()
        if collection:
            _write_outputs(body, {collection: body.variables.pop(collection)})
        self._leave(body)

    def _start_item(self, body: Token, position: int, value: Any) -> Token:
        settings = body.element.settings
        local: Variables = {"loopCounter": position + 1}
        output_name = settings.get("outputElement", "").removeprefix("=")
        if output_name.isidentifier():
            local[output_name] = None
        if "inputElement" in settings:
            local[settings["inputElement"]] = value
        return self.activate(body.element, body, local)

    # Events -----------------------------------------------------------------------------------------------------------

    def subscribe(self, token: Token, element: Element) -> None:
        self.visited.add(element)
        event = element.event
        match event.kind:
            case "message":
                details = (event.name, evaluate(event.correlation_key, token.read_variables()))
            case "signal":
                details = (event.name,)
            case "timer":
                details = (self.now_ms + 1000 * int(event.name.removeprefix("PT").removesuffix("S")),)
            case _:
                return
        token.subscriptions.append(Subscription(element, (event.kind, *details)))

    def _catch(self, token: Token, event: Element, payload: Variables) -> None:
        if event is token.element:
            self._agenda.append((token, payload))
        elif event.kind == "startEvent":
            if event.is_interrupting:
                token.remove_content()
                token.is_interrupted = True
                token.subscriptions = [it for it in token.subscriptions if it.element.kind != "startEvent"]
            self.activate(event.scope, token, payload=payload)
        else:
            if event.is_interrupting:
                token.remove()
            self.activate(event, token.parent, payload=payload)

    def _throw(self, token: Token | None, kind: str, code: str, payload: Variables) -> bool:
        """Hand an error or escalation to the nearest event that catches it, and return whether there was one."""
        source = None
        while token:
            if token.is_interrupted and not (source.kind == "eventSubProcess" and source.start_event.is_interrupting):
                raise Undefined("A modification has put the throwing token into a scope that was already interrupted.")
            events = [it for it in token.list_catch_events() if it.event.kind == kind and it.event.name in (code, "")]
            if events:
                # An event subprocess is inside the scope, so it is nearer than a boundary event.
                nearest = min(events, key=lambda it: (it.kind == "boundaryEvent", it.event.name != code))
                if nearest.kind == "startEvent" and source.kind == "eventSubProcess":
                    _check_defined(source, nearest.scope)
                self._catch(token, nearest, payload)
                return True
            source = token.element
            token = token.parent
        return False

    def _run_throw_event(self, token: Token) -> Steps:
        event = token.element.event
        match event.kind:
            case "error":
                self.throw_error(token, event.name, {})
                yield
            case "escalation":
                self._throw(token, "escalation", event.name, {})
            case "compensate":
                yield from self._compensate(token, event.name)

    def _compensate(self, token: Token, activity_id: str) -> Steps:
        """Run the handlers one at a time, in reverse order. A subprocess's own handler replaces those inside it.

        Both are stated differences from Camunda 8.
        """
        scopes = [token.parent]
        if token.parent.element.kind == "eventSubProcess":
            scopes.append(token.parent.parent)
            if token.parent.parent.element.kind == "eventSubProcess":
                raise Undefined("The compensation may or may not reach beyond a second event subprocess.")
        for scope in scopes:
            chosen = [it for it in scope.completed if activity_id in ("", it.element.id)]
            scope.completed = [it for it in scope.completed if it not in chosen]
            token.to_compensate += reversed(chosen)
        while token.to_compensate:
            activity = token.to_compensate.pop(0)
            if activity.is_compensable:
                handler = self.activate(activity.element.handler, token)
                handler.compensated = activity
                yield
            elif activity.element.kind == "eventSubProcess":
                raise Undefined("Only embedded subprocesses are documented to be compensated.")
            elif activity.has_ambiguous_outputs:
                raise Undefined("A handler would see a variable that the outputs of its subprocess may have changed.")
            else:
                token.to_compensate[:0] = reversed(activity.completed)


def _check_defined(throwing: Element, catching: Element) -> None:
    if throwing is catching:
        raise Undefined("An event subprocess would start itself.")
    if throwing.start_event.is_interrupting:
        raise Undefined("An interrupting event subprocess that a modification has activated would start another.")


def _write_outputs(token: Token, outputs: Variables) -> None:
    """Merge outputs into the parent scope. The variable that an item's output element names stays with the item."""
    for name, value in outputs.items():
        token.has_ambiguous_outputs |= name in token.variables or (token.is_item and "end" in token.element.listeners)
        # The element's end listeners can read its outputs, so a local variable must not hide them.
        if name in token.variables or token.is_process:
            token.variables[name] = value
        if not (token.is_item and token.element.settings.get("outputElement") == f"={name}"):
            propagate({name: value}, token.list_scopes()[1:], source="output")


def _choose_flows(token: Token) -> list[Flow]:
    element = token.element
    if element.kind not in ("exclusiveGateway", "inclusiveGateway"):
        return element.outgoing
    default = [flow for flow in element.outgoing if flow.id == element.settings.get("default")]
    others = [flow for flow in element.outgoing if flow not in default]
    chosen = [flow for flow in others if evaluate(flow.condition or "=true", token.read_variables())] or default
    return chosen[:1] if element.kind == "exclusiveGateway" else chosen


def _can_reach(scope: Token, join: Element, missing: list[Flow]) -> bool:
    """Return whether a path leads from any token of the scope to one of the flows that a join still misses."""
    pending = [child.element for child in scope.children] + [flow.target for flow in scope.arrivals]
    seen = {join}
    while pending:
        element = pending.pop()
        if element not in seen:
            seen.add(element)
            pending += [flow.target for flow in element.outgoing] + element.boundary_events
    return any(flow.source in seen for flow in missing)
