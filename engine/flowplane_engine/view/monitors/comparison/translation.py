"""Turns a model into a Petri net whose labels are a monitor's activities."""

from __future__ import annotations

from collections import defaultdict
from itertools import combinations
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.monitors.comparison.net import Net

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.view.monitors.comparison.model import Element, Flow, Model
    from flowplane_engine.view.monitors.comparison.net import Place, Region

# The last label of a case that is still running. It ends the case wherever it is.
SO_FAR: Final = "so far"
# No case has this label, so an element with it is always skipped.
_NEVER_SEEN: Final = "never seen"
_THROWN: Final = ("error", "cancel")


def translate(model: Model, labels: Mapping[Element, Sequence[str]], *, is_running: bool) -> Net:
    """Return the net for cases that have ended, or the one for running cases, which end with `SO_FAR`."""
    return _Translation(model, labels).build(is_running=is_running)


class _Translation:
    def __init__(self, model: Model, labels: Mapping[Element, Sequence[str]]) -> None:
        self._model = model
        self._labels = labels
        self._net = Net()
        self._receivers: dict[Element, list[Element]] = defaultdict(list)
        for element in model.elements:
            for sender in element.senders:
                self._receivers[sender].append(element)
        self._whole = self._net.add_region(None, len(model.pools) + 2 * sum(map(len, self._receivers.values())))
        self._inboxes = {element: self._net.add_place(self._whole) for element in model.elements if element.senders}
        # Where a token waits: before an element, or on a flow into a parallel gateway.
        self._entries: dict[Element | Flow, Place] = {}
        # Where a token waits after an end event that throws, until another event catches it.
        self._thrown: dict[Element, tuple[Place, Region]] = {}
        self._caught: set[Element] = set()

    def build(self, *, is_running: bool) -> Net:
        net = self._net
        whole = self._whole
        started = [entry for pool in self._model.pools for entry in self._add_pool(pool)]
        net.add([net.start], [whole.running, *started])
        net.add([whole.running], [net.end], if_empty=whole)
        for element, inbox in self._inboxes.items():
            if not any(element.kind == "startEvent" and element in pool.children for pool in self._model.pools):
                net.add([inbox], [])  # a message may come when nobody waits for it
        for event, (place, region) in self._thrown.items():
            if event not in self._caught:
                net.add([place, region.running], net.add_stop(region, [region.running]))
        if is_running:
            net.add([whole.running], net.add_stop(whole, [net.end]), label=SO_FAR)
        return net

    def _add_pool(self, pool: Element) -> list[Place]:
        """Return the place that starts it with each case, unless only another pool starts it."""
        region = self._add_contents(pool, self._whole, [])
        starts = _find_starts(pool)
        own = [elements for elements in starts if not elements[0].senders or elements[0].kind != "startEvent"]
        entry = self._net.add_place(self._whole)
        for elements in starts:
            places = [region.running, *(self._entries[element] for element in elements)]
            if elements in own:
                self._net.add([entry], places)
            else:
                self._net.add([self._inboxes[elements[0]]], places, reads=self._whole.guards)
        if len(own) < len(starts):
            self._net.add([entry], [])
        return [entry] if own else []

    def _add_contents(self, container: Element, parent: Region, then: list[Place]) -> Region:
        region = self._net.add_region(parent, _count_tokens(container))
        for element in container.children:
            joined = element.incoming if element.kind == "parallelGateway" and element.incoming else ()
            self._entries |= {key: self._net.add_place(region) for key in (element, *joined)}
        for element in container.children:
            if not element.is_event_subprocess:
                self._add_element(element, region)
        # They come last, because they catch what the others throw.
        for element in container.children:
            if element.is_event_subprocess:
                self._add_event_subprocess(element, container, region)
        self._net.add([region.running], then, if_empty=region)
        return region

    def _add_element(self, element: Element, region: Region) -> None:
        entry = self._entries[element]
        if element.children:
            self._add_subprocess(element, region)
        elif element.trigger == "terminate":
            self._add_step(element, region, [entry, region.running], self._net.add_stop(region, [region.running]))
        elif element.undoes:
            self._add_compensation(element, region)
        elif element.boundaries or element.repeats:
            # An activity may be reported when it begins or when it ends, so its boundary events may come on both sides.
            done = self._add_exit(element, region)
            self._add_step(element, region, [entry], [done])
            for boundary in _find_boundaries(element):
                for place in (entry, done):
                    kept = [] if boundary.interrupts else [place]
                    self._add_step(boundary, region, [place], [*kept, self._entries[boundary]])
        elif element.kind == "boundaryEvent":
            self._add_flows(element, region, entry)
        else:
            joined = [self._entries[flow] for flow in element.incoming if flow in self._entries]
            for places in self._list_outcomes(element, region):
                self._add_step(element, region, joined or [entry], places)

    def _add_subprocess(self, element: Element, region: Region) -> None:
        net = self._net
        inner = self._add_contents(element, region, [self._add_exit(element, region)])
        self._add_starts(element, inner)
        for boundary in _find_boundaries(element):
            if boundary.interrupts:
                stop = net.add_stop(inner, [self._entries[boundary]])
                for cause in self._find_causes(boundary, element):
                    self._add_step(boundary, region, [inner.running, *cause], stop)
            else:
                self._add_step(boundary, region, [inner.running], [inner.running, self._entries[boundary]])

    def _add_event_subprocess(self, element: Element, container: Element, region: Region) -> None:
        net = self._net
        entry = self._entries[element]
        starts = [child for child in element.children if child.kind == "startEvent"]
        causes = {start: self._find_causes(start, container) for start in starts}
        self._add_starts(element, self._add_contents(element, region, []))
        for start in starts:
            interrupts = start.interrupts and start.trigger != "compensate"
            if interrupts:
                then = net.add_stop(region, [region.running, entry])
            else:
                then = [region.running, entry]
            for cause in causes[start]:
                net.add([region.running, *cause], then, reads=region.guards)

    def _add_starts(self, element: Element, inner: Region) -> None:
        for elements in _find_starts(element):
            self._net.add([self._entries[element]], [inner.running, *(self._entries[start] for start in elements)])

    def _add_compensation(self, event: Element, region: Region) -> None:
        """The event and the tasks that it runs may be reported in any order."""
        steps = {event: True, **event.undoes}
        before, after = ([self._net.add_place(region) for _ in steps] for _ in range(2))
        self._net.add([self._entries[event]], before)
        for (step, is_required), first, second in zip(steps.items(), before, after, strict=True):
            self._add_step(step, region, [first], [second])
            if not is_required:
                self._net.add([first], [second])
        self._net.add(after, [self._add_exit(event, region)])

    def _add_exit(self, element: Element, region: Region) -> Place:
        """Return a place from which the element is repeated or left."""
        done = self._net.add_place(region)
        if element.repeats:
            self._net.add([done], [self._entries[element]])
        self._add_flows(element, region, done)
        return done

    def _add_flows(self, element: Element, region: Region, source: Place) -> None:
        for places in self._list_outcomes(element, region):
            self._net.add([source], places, reads=region.guards)

    def _add_step(self, element: Element, region: Region, takes: list[Place], gives: list[Place]) -> None:
        if element.senders and element.kind != "startEvent":
            takes = [*takes, self._inboxes[element]]
        gives = [*gives, *(self._inboxes[receiver] for receiver in self._receivers[element])]
        labels: Sequence[str | None] = self._labels.get(element) or [_NEVER_SEEN if element.is_expected else None]
        for label in labels:
            self._net.add(takes, gives, reads=region.guards, label=label, element=element)

    def _list_outcomes(self, element: Element, region: Region) -> list[list[Place]]:
        """Return each set of places that may get a token when the element is left."""
        if element.kind == "endEvent" and element.trigger in _THROWN:
            self._thrown[element] = self._net.add_place(region), region
            return [[self._thrown[element][0]]]
        return [
            [self._entries.get(flow, self._entries[flow.target]) for flow in flows] for flows in _list_choices(element)
        ]

    def _find_causes(self, catcher: Element, container: Element) -> list[list[Place]]:
        """Return the end events in the container that trigger an event. Without any, it may happen at any time."""
        events = [
            event
            for event in container.walk()
            if event in self._thrown and event not in self._caught and event.trigger == catcher.trigger
            if catcher.error in ("", event.error)
        ]
        self._caught.update(events)
        return [[self._thrown[event][0]] for event in events] or [[]]


def _list_choices(element: Element) -> list[list[Flow]]:
    """Return each set of flows by which the element may be left."""
    if element.kind in ("exclusiveGateway", "eventBasedGateway"):
        return [[flow] for flow in element.outgoing] or [[]]
    conditional = [flow for flow in element.outgoing if flow.is_conditional and not flow.is_default]
    if not conditional or element.kind == "parallelGateway":
        return [element.outgoing]
    otherwise = [flow for flow in element.outgoing if flow not in conditional]
    always = [flow for flow in otherwise if not flow.is_default]
    chosen = (flows for size in range(len(conditional)) for flows in combinations(conditional, size + 1))
    return [[*always, *flows] for flows in chosen] + ([otherwise] if otherwise else [])


def _find_starts(container: Element) -> list[list[Element]]:
    """Return each set of elements with which it may begin: one start event, or else all that nothing leads to."""
    if events := [[child] for child in container.children if child.kind == "startEvent"]:
        return events
    unreached = [child for child in container.children if not child.incoming and child.kind != "boundaryEvent"]
    first = [child for child in unreached if not (child.is_event_subprocess or child.is_for_compensation)]
    return [first] if first else []


def _find_boundaries(element: Element) -> list[Element]:
    return [boundary for boundary in element.boundaries if boundary.trigger != "compensate"]


def _count_tokens(container: Element) -> int:
    """Return how many tokens it may hold. A tight bound keeps the search small where events can add tokens forever."""
    forks = sum(max(1, *map(len, _list_choices(child))) - 1 + len(child.undoes) for child in container.children)
    side_paths = sum(child.is_event_subprocess or not child.interrupts for child in container.children)
    return max(map(len, _find_starts(container)), default=1) + forks + 2 * side_paths
