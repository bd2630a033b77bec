"""Reads a BPMN file that describes a process. Only the order of its elements matters, so it need not be executable."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.problems import shorten

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement

MAX_ELEMENTS: Final = 500
# Each combination of them becomes a transition.
MAX_CONDITIONAL_FLOWS: Final = 6
_SUBPROCESSES: Final = ("subProcess", "transaction", "adHocSubProcess")
_KINDS: Final = (
    *("task", "serviceTask", "userTask", "manualTask", "scriptTask", "businessRuleTask", "sendTask", "receiveTask"),
    *("startEvent", "endEvent", "intermediateCatchEvent", "intermediateThrowEvent", "boundaryEvent"),
    *("exclusiveGateway", "parallelGateway", "eventBasedGateway", "inclusiveGateway", "complexGateway"),
    *("callActivity", *_SUBPROCESSES),
)


class ModelError(ValueError):
    """Cases cannot be compared with this model. The message says why."""


@dataclass(eq=False)
class Flow:
    """A sequence flow, or the jump between two link events."""

    target: Element
    is_conditional: bool = False
    is_default: bool = False


@dataclass(eq=False)
class Element:
    """A process, or a task, event, gateway or subprocess in one.

    Attributes:
        trigger: the kind of an event, such as "timer". It is "" for a plain event and for other elements.
        error: the id of the error that an event throws or catches, or "" for any.
        message: the name of the message or signal that it sends or receives.
        senders: the elements of other pools whose message it waits for.
        undoes: the tasks that a compensation event may run, each with whether it has to.
    """

    id: str
    kind: str
    name: str
    trigger: str = ""
    error: str = ""
    message: str = ""
    repeats: bool = False
    interrupts: bool = True
    is_event_subprocess: bool = False
    is_for_compensation: bool = False
    children: list[Element] = field(default_factory=list)
    incoming: list[Flow] = field(default_factory=list)
    outgoing: list[Flow] = field(default_factory=list)
    boundaries: list[Element] = field(default_factory=list)
    senders: list[Element] = field(default_factory=list)
    undoes: dict[Element, bool] = field(default_factory=dict)

    @property
    def title(self) -> str:
        """What people call it."""
        return self.name or self.id

    @property
    def is_step(self) -> bool:
        """Whether an activity can stand for it."""
        return not self.children and not self.kind.endswith("Gateway") and self.trigger != "link"

    @property
    def is_expected(self) -> bool:
        """Whether some system should report it. Other steps count only if the monitor has an activity for them."""
        if self.kind.endswith("Event"):
            is_reported = self.kind.startswith("intermediate") and self.trigger in ("", "message", "signal")
            return bool(self.name) and is_reported
        return bool(self.name) and self.is_step and self.kind != "manualTask"

    def walk(self) -> Iterator[Element]:
        """Yield everything inside it, at any depth."""
        for child in self.children:
            yield child
            yield from child.walk()


@dataclass(frozen=True)
class Model:
    """The processes that one case passes through."""

    name: str
    pools: list[Element]

    @property
    def elements(self) -> list[Element]:
        """Everything inside the pools."""
        return [element for pool in self.pools for element in pool.walk()]


def read_model(content: bytes) -> Model:
    """Return the model in a file. Raises `ModelError`."""
    try:
        root = document.parse_xml(content)
    except document.DocumentError as error:
        raise ModelError(str(error)) from None
    if document.kind(root) != "definitions":
        raise ModelError("The file is XML, but not BPMN 2.0. Export the model as BPMN 2.0 XML.")
    if (count := sum(1 for _ in document.descendants(root, *_KINDS))) > MAX_ELEMENTS:
        raise ModelError(f"The model has {count:,} elements, and at most {MAX_ELEMENTS} can be compared.")
    return _Reader(root).read()


class _Reader:
    def __init__(self, root: XmlElement) -> None:
        self._root = root
        self._messages = {_id(xml): _name(xml) for xml in document.children(root, "message", "signal")}
        self._elements: dict[str, Element] = {}

    def read(self) -> Model:
        # A call activity counts as one task, whatever the process that it calls does.
        called = {document.reference(xml, "calledElement") for xml in document.descendants(self._root, "callActivity")}
        processes = [self._read(xml) for xml in document.children(self._root, "process") if _id(xml) not in called]
        if not (pools := [process for process in processes if process.children]):
            raise ModelError("The model has no process with a task or an event. Draw the steps inside a pool.")
        self._connect_messages()
        self._connect_compensations()
        participants = document.descendants(self._root, "participant")
        names = (_name(xml) for xml in participants if document.reference(xml, "processRef") == pools[0].id)
        return Model(pools[0].name or next(names, "") or pools[0].id, pools)

    def _read(self, xml: XmlElement) -> Element:
        event = next((child for child in xml if document.kind(child).endswith("EventDefinition")), xml)
        message = document.reference(event, "messageRef") or document.reference(event, "signalRef")
        loops = document.children(xml, "standardLoopCharacteristics", "multiInstanceLoopCharacteristics")
        element = Element(
            _id(xml),
            document.kind(xml),
            _name(xml),
            trigger="" if event is xml else document.kind(event).removesuffix("EventDefinition"),
            error=document.reference(event, "errorRef"),
            message=self._messages.get(message, ""),
            repeats=next(loops, None) is not None,
            interrupts=document.flag(xml, "cancelActivity", True) and document.flag(xml, "isInterrupting", True),
            is_event_subprocess=document.flag(xml, "triggeredByEvent"),
            is_for_compensation=document.flag(xml, "isForCompensation"),
        )
        if self._elements.setdefault(element.id, element) is not element:
            raise _refuse(element, "has the same id as another element. Give each element an id of its own")
        inside = {self._read(child): child for child in document.children(xml, *_KINDS)}
        element.children = list(inside)
        _connect_flows(xml, inside)
        _connect_links(inside)
        _check(element, xml)
        return element

    def _connect_messages(self) -> None:
        """A message from or to a whole pool says nothing about the order. Ordinary tasks do not wait for one."""
        for xml in document.descendants(self._root, "messageFlow"):
            sender, receiver = (self._elements.get(document.reference(xml, end)) for end in ("sourceRef", "targetRef"))
            waits = receiver and receiver.kind in ("startEvent", "intermediateCatchEvent", "receiveTask")
            if sender and sender.is_step and sender.kind != "process" and receiver and waits:
                receiver.senders.append(sender)

    def _connect_compensations(self) -> None:
        associations = document.descendants(self._root, "association")
        targets = {document.reference(xml, "sourceRef"): document.reference(xml, "targetRef") for xml in associations}
        handlers = {
            activity.id: handler
            for activity in self._elements.values()
            for boundary in activity.boundaries
            if (handler := self._elements.get(targets.get(boundary.id, ""))) and handler.is_for_compensation
        }
        for xml in document.descendants(self._root, "compensateEventDefinition"):
            event = self._elements.get(_id(xml.getparent()))
            if event and event.kind in ("intermediateThrowEvent", "endEvent"):
                named = handlers.get(document.reference(xml, "activityRef"))
                if named:
                    event.undoes = {named: True}
                else:
                    event.undoes = dict.fromkeys(handlers.values(), False)


def _connect_flows(parent: XmlElement, inside: dict[Element, XmlElement]) -> None:
    by_id = {element.id: element for element in inside}
    for xml in document.children(parent, "sequenceFlow"):
        source, target = (by_id.get(document.reference(xml, end)) for end in ("sourceRef", "targetRef"))
        if source is None or target is None:
            flow = shorten(_name(xml) or _id(xml))
            raise ModelError(f"The sequence flow “{flow}” has a loose end. Connect it, or delete it.")
        is_conditional = document.child(xml, "conditionExpression") is not None
        _connect(source, Flow(target, is_conditional, document.reference(inside[source], "default") == _id(xml)))
    for element, xml in inside.items():
        if element.kind == "boundaryEvent":
            if (activity := by_id.get(document.reference(xml, "attachedToRef"))) is None:
                raise _refuse(element, "is a boundary event of nothing. Attach it to a task or a subprocess")
            activity.boundaries.append(element)


def _connect_links(inside: dict[Element, XmlElement]) -> None:
    names = {
        element: (_name(link) or element.name).casefold()
        for element, xml in inside.items()
        for link in document.children(xml, "linkEventDefinition")
    }
    targets = {name: element for element, name in names.items() if element.kind == "intermediateCatchEvent"}
    for element, name in names.items():
        if element.kind == "intermediateThrowEvent":
            if name not in targets:
                raise _refuse(element, "is a link that leads nowhere. Give a catching link event the same name")
            _connect(element, Flow(targets[name]))


def _connect(source: Element, flow: Flow) -> None:
    source.outgoing.append(flow)
    flow.target.incoming.append(flow)


def _check(element: Element, xml: XmlElement) -> None:
    """Refuse what a Petri net could only approximate, because cases would be judged wrongly."""
    if element.kind in ("inclusiveGateway", "complexGateway"):
        if element.kind == "inclusiveGateway":
            kind = "an inclusive"
        else:
            kind = "a complex"
        raise _refuse(element, f"is {kind} gateway, which cannot be compared. Use exclusive and parallel gateways")
    if element.children and element.kind == "adHocSubProcess":
        raise _refuse(element, "is an ad-hoc subprocess, which cannot be compared. Draw its tasks in a loop")
    instances = document.child(xml, "multiInstanceLoopCharacteristics")
    if element.children and instances is not None and not document.flag(instances, "isSequential"):
        raise _refuse(element, "runs several times at once, which cannot be compared. Make it sequential, or a task")
    for child in element.children:
        conditions = sum(flow.is_conditional for flow in child.outgoing)
        if conditions > MAX_CONDITIONAL_FLOWS and not child.kind.endswith("Gateway"):
            raise _refuse(child, f"has more than {MAX_CONDITIONAL_FLOWS} conditional flows. Use a gateway")


def _refuse(element: Element, problem: str) -> ModelError:
    return ModelError(f"The element “{shorten(element.title)}” {problem}.")


def _id(xml: XmlElement) -> str:
    return document.attribute(xml, "id")


def _name(xml: XmlElement) -> str:
    """Modelers save the line breaks of a label."""
    return " ".join(document.attribute(xml, "name").split())
