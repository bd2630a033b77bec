"""Which steps of a model can lead to which others. The history does not record which token has caused a pass."""

from __future__ import annotations

from collections import defaultdict, deque
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

from flowplane_engine.languages.bpmn import document

if TYPE_CHECKING:
    from collections.abc import Mapping

# The start or the end of an element.
_Moment: TypeAlias = tuple[Literal["start", "end"], str]
_UNCONNECTED_KINDS: Final = ("subProcess", "callActivity", "intermediateCatchEvent")


class Precedence:
    """The order that a file's sequence flows, scopes and boundary events give its elements."""

    def __init__(self, elements: Mapping[str, document.XmlElement]) -> None:
        self._causes: defaultdict[_Moment, list[_Moment]] = defaultdict(list)
        self._distances: dict[str, dict[str, int]] = {}
        for element in elements.values():
            if document.kind(element) == "sequenceFlow":
                source = document.reference(element, "sourceRef")
                self._causes["start", document.reference(element, "targetRef")].append(("end", source))
        for scope_id, scope in elements.items():
            for element in scope:
                if scope_id and (element_id := document.attribute(element, "id")):
                    self._add(element_id, element, scope_id)

    def _add(self, element_id: str, element: document.XmlElement, scope_id: str) -> None:
        kind = document.kind(element)
        if kind == "sequenceFlow":
            return
        causes = self._causes["start", element_id]
        if kind == "boundaryEvent":
            causes.append(("end", document.reference(element, "attachedToRef")))
        elif kind == "startEvent":
            causes.append(("start", scope_id))
        elif not causes and (kind in _UNCONNECTED_KINDS or kind.endswith(("task", "Task"))):
            # Anything in the scope may precede an event subprocess, a link, a compensation or an ad hoc activity.
            causes.append(("end", scope_id))
        if any(document.attribute(child, "isSequential") in ("true", "1") for child in element):
            causes.append(("end", element_id))
        self._causes["end", element_id].append(("start", element_id))
        self._causes["end", scope_id].append(("end", element_id))

    def find_distances(self, element_id: str) -> Mapping[str, int]:
        """Return the elements that can precede this one. A nearer one has a lower number."""
        if element_id not in self._distances:
            seen: dict[_Moment, int] = {}
            queue = deque(self._causes["start", element_id])
            while queue:
                moment = queue.popleft()
                if moment not in seen:
                    seen[moment] = len(seen)
                    queue.extend(self._causes[moment])
            self._distances[element_id] = {name: rank for (side, name), rank in seen.items() if side == "end"}
        return self._distances[element_id]
