"""Reads a BPMN file for the reference interpreter. The file must be valid, and hold one process."""

from __future__ import annotations

from dataclasses import dataclass, field
from xml.etree import ElementTree

ELEMENT_SUFFIXES = ("task", "Task", "Event", "Gateway", "subProcess", "callActivity")


@dataclass(frozen=True)
class Event:
    """An event's definition. Its `name` is a name, a code, a duration or the activity to compensate."""

    kind: str = "none"
    name: str = ""
    correlation_key: str = ""


@dataclass(eq=False, repr=False)
class Flow:
    id: str
    source: Element
    target: Element
    condition: str | None


@dataclass(eq=False, repr=False)
class Element:
    """A process or one of its elements. `settings` has its own attributes and those of its extensions."""

    id: str
    kind: str
    scope: Element | None
    settings: dict[str, str]
    event: Event = Event()
    inputs: list[tuple[str, str]] = field(default_factory=list)
    outputs: list[tuple[str, str]] = field(default_factory=list)
    listeners: dict[str, list[str]] = field(default_factory=dict)
    children: list[Element] = field(default_factory=list)
    incoming: list[Flow] = field(default_factory=list)
    outgoing: list[Flow] = field(default_factory=list)
    boundary_events: list[Element] = field(default_factory=list)
    handler: Element | None = None

    def __repr__(self) -> str:
        return self.id

    @property
    def is_multi_instance(self) -> bool:
        return "inputCollection" in self.settings

    @property
    def is_interrupting(self) -> bool:
        return "false" not in (self.settings.get("cancelActivity"), self.settings.get("isInterrupting"))

    @property
    def start_event(self) -> Element:
        return next(child for child in self.children if child.kind == "startEvent")

    def list_scopes(self) -> list[Element]:
        """Return the process and the subprocesses around this element, the outermost first."""
        return [*self.scope.list_scopes(), self.scope] if self.scope else []


class Model:
    def __init__(self, xml: bytes) -> None:
        self.xml = xml
        self.elements: dict[str, Element] = {}
        self.flows: dict[str, Flow] = {}
        root = ElementTree.fromstring(xml)
        for node in root.iter():
            node.tag = node.tag.rpartition("}")[2]
        self._definitions = {node.get("id"): node for node in root}
        self.process = self._read_element(root.find("process"), None)
        self._connect_elements(root)

    def _connect_elements(self, root: ElementTree.Element) -> None:
        for node in root.iter("sequenceFlow"):
            source = self.elements[node.get("sourceRef")]
            target = self.elements[node.get("targetRef")]
            flow = Flow(node.get("id"), source, target, node.findtext("conditionExpression"))
            self.flows[flow.id] = flow
            source.outgoing.append(flow)
            target.incoming.append(flow)
        for node in root.iter("boundaryEvent"):
            self.elements[node.get("attachedToRef")].boundary_events.append(self.elements[node.get("id")])
        for node in root.iter("association"):
            activity_id = self.elements[node.get("sourceRef")].settings["attachedToRef"]
            self.elements[activity_id].handler = self.elements[node.get("targetRef")]

    def _read_element(self, node: ElementTree.Element, scope: Element | None) -> Element:
        kind = "eventSubProcess" if node.get("triggeredByEvent") == "true" else node.tag
        element = Element(node.get("id"), kind, scope, dict(node.attrib))
        self.elements[element.id] = element
        if kind == "receiveTask":
            element.event = self._read_event("message", node)
        for child in node:
            if child.tag.endswith(ELEMENT_SUFFIXES):
                element.children.append(self._read_element(child, element))
            elif child.tag.endswith("EventDefinition"):
                element.event = self._read_event(child.tag.removesuffix("EventDefinition"), child)
            elif child.tag in ("extensionElements", "multiInstanceLoopCharacteristics"):
                _read_settings(child, element)
        return element

    def _read_event(self, kind: str, node: ElementTree.Element) -> Event:
        definition = self._definitions.get(node.get(f"{kind}Ref"))
        if definition is None:
            return Event(kind, node.findtext("timeDuration") or node.get("activityRef", ""))
        keys = [subscription.get("correlationKey") for subscription in definition.iter("subscription")]
        return Event(kind, definition.get("name") or definition.get(f"{kind}Code"), *keys)


def _read_settings(parent: ElementTree.Element, element: Element) -> None:
    for node in parent.iter():
        match node.tag:
            case "input":
                element.inputs.append((node.get("target"), node.get("source")))
            case "output":
                element.outputs.append((node.get("target"), node.get("source")))
            case "executionListener" | "taskListener":
                element.listeners.setdefault(node.get("eventType"), []).append(node.get("type"))
            case "completionCondition":
                element.settings[node.tag] = node.text
            case _:
                element.settings.update(node.attrib)
