"""Migrates an instance of the reference interpreter.

The rules come from Camunda 8's page concepts/process-instance-migration, with Flowplane's differences: whatever has no
mapping matches by its id, and an event without a mapping is opened again only if its definition has changed and the
plan has mappings.
"""

from tests.reference.interpreter import Interpreter
from tests.reference.model import Element, Flow, Model
from tests.reference.tokens import Refused, Token


class Migration:
    def __init__(self, interpreter: Interpreter, target: Model, mappings: dict[str, str]) -> None:
        self.interpreter = interpreter
        self.target = target
        self.mappings = mappings

    def apply(self, instance: Token) -> None:
        """Move all tokens of a process instance, or none. Jobs, variables and called instances stay as they are."""
        tokens = list(instance.walk(into_calls=False))
        for target_id in self.mappings.values():
            if target_id not in self.target.elements and target_id not in self.target.flows:
                raise Refused(f"The target version has no {target_id}.")
        for token in tokens:
            self._check(token)
        for token in tokens:
            token.element = self._find_element(token.element)
            token.arrivals = [self._find_flow(flow) for flow in token.arrivals]
            if token.is_working:
                self._move_subscriptions(token)
            for activity in token.completed + token.to_compensate:
                self._move_completed(activity)

    def _find_element(self, element: Element) -> Element | None:
        return self.target.elements.get(self.mappings.get(element.id, element.id))

    def _find_flow(self, flow: Flow) -> Flow | None:
        return self.target.flows.get(self.mappings.get(flow.id, flow.id))

    def _check(self, token: Token) -> None:
        source = token.element
        target = self._find_element(source)
        if target is None or target.kind != source.kind:
            raise Refused(f"{source.id} has no counterpart of its kind.")
        if source.scope and target.scope is not self._find_element(source.scope):
            raise Refused(f"{source.id} would change its scope.")
        for flow in token.arrivals:
            counterpart = self._find_flow(flow)
            if counterpart is None or counterpart.target is not self._find_element(flow.target):
                raise Refused(f"The taken flow {flow.id} has no counterpart that leads to its join.")

    def _move_subscriptions(self, token: Token) -> None:
        kept = {}
        for subscription in token.subscriptions:
            source = subscription.element
            target = self._find_element(source)
            if target and (not self.mappings or source.id in self.mappings or source.event == target.event):
                subscription.element = target
                kept[target] = subscription
        token.subscriptions = []
        for event in token.list_catch_events():
            if event in kept:
                token.subscriptions.append(kept[event])
            else:
                self.interpreter.subscribe(token, event)

    def _move_completed(self, activity: Token) -> None:
        """A completed activity gets the target version's handler, but only if it has had a handler."""
        target = self._find_element(activity.element)
        if target is None or target.handler is None:
            activity.is_compensable = False
        activity.element = target or activity.element
        for inner in activity.completed:
            self._move_completed(inner)
