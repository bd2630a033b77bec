"""Derives a random next version from a generated model, together with the mappings of a migration to it."""

from collections.abc import Collection
from random import Random
from xml.etree import ElementTree
from xml.etree.ElementTree import Element as Node

from tests.languages.bpmn import build as b
from tests.reference.model import Element, Flow, Model

REFERRING_ATTRIBUTES = ("id", "sourceRef", "targetRef", "attachedToRef", "activityRef", "default")


def original_id(element_id: str) -> str:
    """Return the id that an element had before any version renamed it."""
    return element_id.partition(".")[0]


class NextVersion:
    """Edits a model. What is `protected` may be renamed or reordered, but behaves as before.

    Attributes:
        edits: The edits that were made, each with the id of its subject.
    """

    def __init__(self, random: Random, model: Model, number: int, protected: Collection[Element | Flow]) -> None:
        self.random = random
        self.model = model
        self.number = number
        self.protected = protected
        self.has_mappings = random.random() < 0.7
        self.mappings: dict[str, str] = {}
        self.edits: list[tuple[str, str]] = []
        self._root = ElementTree.fromstring(model.xml)
        self._nodes = {node.get("id"): node for node in self._root.iter()}
        self._replaced_ids: set[str] = set()

    def draw(self) -> Model:
        share = self.random.choice([0.1, 0.3, 0.6])
        for element in self.model.elements.values():
            if element not in self.protected and self.random.random() < share:
                self._edit(element)
        for flow in self.model.flows.values():
            if self.random.random() < (share if len(flow.target.incoming) > 1 else share / 8):
                self._insert_task(flow)
        if self.random.random() < 0.5:
            self._reorder()
        if self.has_mappings:
            self._rename(self.random.choice([0, 0.3, 1]))
        return Model(ElementTree.tostring(self._root) + b"<!-- %d -->" % self.number)

    def _edit(self, element: Element) -> None:
        edits = []
        if element.kind == "serviceTask":
            edits += [self._change_job_type] * 3
            if element.incoming:
                edits += [self._add_boundary_event, self._add_boundary_event]
            if element.incoming and not element.boundary_events and self.random.random() < 0.5:
                edits.append(self._change_kind)
        if element.inputs or element.outputs:
            edits.append(self._change_mapping)
        if element.event.kind in ("message", "signal", "timer"):
            edits += [self._change_event] * 2
        if (join := self.model.elements.get(f"join-of-{element.id}")) and join not in self.protected:
            edits.append(self._add_branch)
        if element.handler and not any(it.event.name == element.id for it in element.scope.children):
            edits.append(self._remove_handler)
        if element.kind == "serviceTask" and element.incoming and not element.handler:
            edits.append(self._add_handler)
        if edits:
            edit = self.random.choice(edits)
            edit(element)
            self.edits.append((edit.__name__.replace("_", " ").strip(), element.id))

    def _change_job_type(self, element: Element) -> None:
        self._nodes[element.id].find(".//{*}taskDefinition").set("type", self._name("job"))

    def _change_mapping(self, element: Element) -> None:
        for mapping in self._nodes[element.id].find("{*}extensionElements/{*}ioMapping"):
            if mapping.get("target") != "key":
                mapping.set("source", f'="{self._name("value")}"')

    def _change_event(self, element: Element) -> None:
        node = self._nodes[element.id]
        kind = element.event.kind
        if kind == "timer":
            node.find(".//{*}timeDuration").text = f"PT{self.random.randrange(10, 1000)}S"
        else:
            definition_id = next(it.get(f"{kind}Ref") for it in node.iter() if it.get(f"{kind}Ref"))
            self._nodes[definition_id].set("name", self._name(kind))

    def _change_kind(self, element: Element) -> None:
        self._nodes[element.scope.id].remove(self._nodes[element.id])
        self._add(element.scope, b.user_task(element.id, native=True).xml)
        self._replaced_ids.add(element.id)

    def _add_boundary_event(self, element: Element) -> None:
        message = b.message(self._name("message"), "=key")
        event = b.boundary(self._name("event"), element.id, message, interrupting=False)
        self._root.extend(_parse("".join(message.definitions.values())))
        self._add(element.scope, event.xml + b.service_task(self._name("task")).xml)
        self._add_flow(element.scope, event.id, self._name("task"))

    def _add_handler(self, element: Element) -> None:
        handler = b.service_task(self._name("undo"), undoes=True)
        event = b.boundary(self._name("undoing"), element.id, b.compensation(), undo=handler.id)
        self._add(element.scope, handler.xml + event.xml)

    def _remove_handler(self, element: Element) -> None:
        """Remove the compensation event and its association. The handler stays, since it may be running."""
        scope = self._nodes[element.scope.id]
        (event,) = [it for it in element.boundary_events if it.event.kind == "compensate"]
        scope[:] = [node for node in scope if event.id not in (node.get("id"), node.get("sourceRef"))]
        self._replaced_ids.add(event.id)

    def _add_branch(self, fork: Element) -> None:
        task = b.service_task(self._name("task"))
        self._add(fork.scope, task.xml)
        self._add_flow(fork.scope, fork.id, task.id, "=true" if fork.kind == "inclusiveGateway" else "")
        self._add_flow(fork.scope, task.id, f"join-of-{fork.id}")

    def _insert_task(self, flow: Flow) -> None:
        if flow.source.kind == "eventBasedGateway" or (flow.source.kind.endswith("Gateway") and not self.has_mappings):
            return
        scope = flow.source.scope
        task = (b.task if flow in self.protected else b.service_task)(self._name("task"))
        self._add(scope, task.xml)
        if self.has_mappings:
            self._nodes[flow.id].set("targetRef", task.id)
            self.mappings[flow.id] = self._add_flow(scope, task.id, flow.target.id)
        else:
            self._nodes[flow.id].set("sourceRef", task.id)
            self._add_flow(scope, flow.source.id, task.id)
        self.edits.append(("insert task", flow.id))

    def _reorder(self) -> None:
        for scope in self.model.elements.values():
            if scope.children:
                node = self._nodes[scope.id]
                content = [child for child in node if child.get("id")]
                self.random.shuffle(content)
                node[:] = [child for child in node if not child.get("id")] + content
        self.edits.append(("reorder", self.model.process.id))

    def _rename(self, share: float) -> None:
        new_ids = {}
        for old_id in [*self.model.elements, *self.model.flows]:
            if old_id == self.model.process.id or old_id in self._replaced_ids:
                continue
            if self.random.random() < share:
                new_ids[old_id] = f"{original_id(old_id)}.v{self.number}"
                if not self._leaves_unmapped(old_id):
                    self.mappings.setdefault(old_id, new_ids[old_id])
            elif self.random.random() < 0.3:
                self.mappings.setdefault(old_id, old_id)
        for node in self._root.iter():
            for attribute in REFERRING_ATTRIBUTES:
                if node.get(attribute) in new_ids:
                    node.set(attribute, new_ids[node.get(attribute)])
        if new_ids:
            self.edits.append(("rename", self.model.process.id))

    def _leaves_unmapped(self, element_id: str) -> bool:
        """A renamed event without a mapping is one event removed, and another added."""
        element = self.model.elements.get(element_id)
        if element is None or element in self.protected or element.kind != "boundaryEvent":
            return False
        return element.event.kind != "compensate" and self.random.random() < 0.3

    def _name(self, kind: str) -> str:
        return f"{kind}-v{self.number}-{len(self.edits)}"

    def _add(self, scope: Element, xml: str) -> None:
        self._nodes[scope.id].extend(_parse(xml))

    def _add_flow(self, scope: Element, source_id: str, target_id: str, condition: str = "") -> str:
        flow_id = f"{original_id(source_id)}-to-{original_id(target_id)}"
        content = b.tag("conditionExpression", condition) if condition else ""
        self._add(scope, b.tag("sequenceFlow", content, id=flow_id, sourceRef=source_id, targetRef=target_id))
        return flow_id


def _parse(xml: str) -> list[Node]:
    return list(ElementTree.fromstring(f"<parts {b.NAMESPACES}>{xml}</parts>"))
