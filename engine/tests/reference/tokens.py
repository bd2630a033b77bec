"""The reference interpreter's state: a tree of tokens, each of which is a scope for variables.

The rules for variables come from the page concepts/variables of Camunda 8's documentation.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal

from tests.reference.expressions import Variables
from tests.reference.model import Element, Flow

# The work of a token. It yields whenever the token waits, and is resumed with what the token waited for.
Steps = Generator[None, Any, Any]


class Refused(Exception):
    """The documentation says that the command is rejected, and changes nothing."""


class Undefined(Exception):
    """The documentation does not say what happens next."""


@dataclass(eq=False, repr=False)
class Subscription:
    """A wait for an event. Its `trigger` holds a name and perhaps a correlation key, or a timer's due time."""

    element: Element
    trigger: tuple[Any, ...]
    has_expired: bool = False


@dataclass(eq=False, repr=False)
class Token:
    """An instance of a process or of an element.

    Attributes:
        is_body: The token is the body of a multi-instance activity. Its children are the items.
        is_working: The start listeners have run, and the element has not begun to complete.
        is_interrupted: An interrupting event subprocess has started in this scope.
        is_compensable: The activity had a compensation handler when it completed.
        has_ambiguous_outputs: It matters whether the outputs also count as local variables, which is not documented.
        arrivals: The taken flows that wait at the joins of this scope.
        completed: The completed activities of this scope, the oldest first.
        to_compensate: The activities whose handlers this throw event has yet to start.
        compensated: The activity that this handler compensates. The handler sees the scopes around that activity.
    """

    element: Element
    parent: Token | None
    variables: Variables = field(default_factory=dict)
    steps: Steps | None = None
    job_type: str | None = None
    listener_event: str | None = None
    has_incident: bool = False
    has_ended: bool = False
    is_body: bool = False
    is_working: bool = False
    is_interrupted: bool = False
    is_compensable: bool = False
    has_ambiguous_outputs: bool = False
    children: list[Token] = field(default_factory=list)
    subscriptions: list[Subscription] = field(default_factory=list)
    arrivals: list[Flow] = field(default_factory=list)
    completed: list[Token] = field(default_factory=list)
    to_compensate: list[Token] = field(default_factory=list)
    compensated: Token | None = None

    @property
    def is_process(self) -> bool:
        return self.element.kind == "process"

    @property
    def is_item(self) -> bool:
        return self.parent is not None and self.parent.is_body

    def walk(self, *, into_calls: bool = True) -> Iterator[Token]:
        yield self
        for child in self.children:
            if into_calls or not child.is_process:
                yield from child.walk(into_calls=into_calls)

    def list_scopes(self) -> list[Token]:
        """Return the scopes whose variables this token sees, from itself to its process instance."""
        return [self] if self.is_process else [self, *(self.compensated or self).parent.list_scopes()]

    def list_catch_events(self) -> list[Element]:
        """Return the events that can occur while this token works, the innermost first."""
        element = self.element
        if self.is_body:
            return element.boundary_events
        if element.kind == "eventBasedGateway":
            return [flow.target for flow in element.outgoing]
        events = [element] if element.kind in ("intermediateCatchEvent", "receiveTask") else []
        if not self.is_interrupted:
            events += [child.start_event for child in element.children if child.kind == "eventSubProcess"]
        return events if self.is_item else events + element.boundary_events

    def read_variables(self) -> Variables:
        return collect_variables(self.list_scopes())

    def remove(self) -> None:
        """End this token and all tokens in it."""
        for token in self.walk():
            token.has_ended = True
        if self.parent:
            self.parent.children.remove(self)

    def remove_content(self) -> None:
        for child in list(self.children):
            child.remove()
        self.arrivals.clear()


def collect_variables(scopes: list[Token]) -> Variables:
    visible: Variables = {}
    for scope in reversed(scopes):
        visible |= scope.variables
    return visible


def propagate(variables: Variables, scopes: list[Token], *, source: Literal["result", "output", "client"]) -> None:
    """Write each variable to the innermost scope that has it, or else to the process instance.

    docs/build/modelling.md states two exceptions: items cannot overwrite their output collection, and a completed
    subprocess passes on what a compensation handler changes.
    """
    for name, value in variables.items():
        for scope in scopes:
            if name not in scope.variables and not scope.is_process:
                continue
            if scope.is_body and name == scope.element.settings.get("outputCollection") and source != "client":
                break
            is_sent_back = source == "result" and scope.variables.get(name) == value
            scope.variables[name] = value
            if is_sent_back or not scope.has_ended:
                break
