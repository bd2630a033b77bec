"""The export of events."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Annotated, ClassVar, Self, TypedDict

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.flow.tracing import Tracer
from flowplane_engine.protocol.routes.changes import (
    merge,
    refuse_changes,
)
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.view.destinations.base.event_types import PREFIX, VARIABLE_SET, choose_types
from flowplane_engine.view.destinations.base.export import Export, IncludesBusinessKey
from flowplane_engine.view.destinations.events.settings import EventsDestination, ShownDestination
from flowplane_engine.view.events.origin import name_source
from flowplane_engine.view.feeds.instance_context import find_traceparent
from flowplane_shared.signatures import make_secret

if TYPE_CHECKING:
    from flowplane_engine.view.destinations.base.destination import Destination
    from flowplane_engine.view.destinations.base.export import Dependencies
    from flowplane_engine.view.feeds.journal import Feed
    from flowplane_engine.view.feeds.transitions.transition import Transition

_Names = Annotated[tuple[Annotated[str, msgspec.Meta(max_length=1000)], ...], msgspec.Meta(max_length=100)]


class _Options(TypedDict):
    includes_history: Annotated[bool, about("Only for events.")]
    types: Annotated[Sequence[str], about("Only for events.")]
    processes: Annotated[Sequence[str], about("Only for events.")]
    includes_business_key: Annotated[bool, about("Only for events and traces.")]
    includes_trace_context: Annotated[bool, about("Only for events.")]


class _Secrets(TypedDict, total=False):
    secret: Annotated[str, about("Only for events to a webhook.")]


class EventsExport(Export, frozen=True, kw_only=True, tag="events"):
    """Sends CloudEvents, at least once and in order for each instance."""

    first_release: ClassVar[str] = "1.6.0"
    max_count: ClassVar[int] = 5

    destination: Annotated[EventsDestination, about("The webhook or the Kafka topic that gets the events.")]
    types: Annotated[_Names, about("Such as `instance.completed` or `incident.*`. All by default.")] = ()
    processes: Annotated[_Names, about("Their ids. All by default.")] = ()
    includes_history: Annotated[bool, about("Begin with what the history already has.")] = False
    includes_business_key: IncludesBusinessKey = False
    includes_trace_context: Annotated[bool, about("Adds each instance's `traceparent`.", since="1.9.0")] = False
    secret: Annotated[str, about(internal=True)] = ""

    @property
    def since(self) -> int:
        """Its creation, unless it includes the history."""
        return 0 if self.includes_history else self.created_at

    def clean(self, networks: Sequence[str]) -> EventsExport:
        """Raises `ValueError`."""
        destination = self.destination.clean(networks)
        return replace(
            self,
            destination=destination,
            types=choose_types(self.types, includes_variables=self.includes_variables),
            processes=tuple(dict.fromkeys(filter(None, map(str.strip, self.processes)))),
            secret=(self.secret or make_secret()) if destination.url else "",
        )

    def change(self, given: Json) -> Self:
        """A new destination or filter applies from the position on. Raises `ValueError`."""
        refuse_changes(given, "export", includes_history=self.includes_history)
        changed = replace(merge(self, given), destination=self.destination.change(given.get("destination", {})))
        if "types" in given:
            return changed
        # Cleaning adds this type again if variables are included. An empty filter would let all types pass.
        return replace(changed, types=tuple(it for it in self.types if it != VARIABLE_SET) or self.types)

    def rotate_secret(self) -> Self:
        """Raises `ValueError` for Kafka."""
        if self.secret:
            return self.revise(secret=make_secret())
        return super().rotate_secret()

    def describe_destination(self) -> ShownDestination:
        """Leave the credentials out."""
        return self.destination.describe()

    def describe_options(self) -> _Options:
        """Return what it sends."""
        return {
            "types": self.types,
            "processes": self.processes,
            "includes_history": self.includes_history,
            "includes_business_key": self.includes_business_key,
            "includes_trace_context": self.includes_trace_context,
        }

    def reveal(self) -> _Secrets:
        """Return a webhook's secret."""
        return {"secret": self.secret} if self.secret else {}

    def connect(self, view: Dependencies) -> tuple[Feed[Transition], Destination[Transition]]:
        """Send transitions to the topic or the webhook."""
        from flowplane_engine.view.feeds.transitions.feed import TransitionFeed  # noqa: PLC0415

        feed = TransitionFeed(
            view.database,
            self._wants,
            includes_variables=self.includes_variables,
            since=self.since,
            is_single=self.destination.format == "single",
            complete=partial(self._add_context, view),
        )
        return feed, self._make_destination(name_source(view.settings, self.id), view.settings.networks)

    def _make_destination(self, source: str, networks: Sequence[str]) -> Destination[Transition]:
        if self.destination.kafka:
            from flowplane_engine.view.destinations.kafka.topic import Topic  # noqa: PLC0415

            return Topic(source, self.destination.kafka, self.destination.topic, networks)
        from flowplane_engine.view.destinations.events.receiver import Receiver  # noqa: PLC0415

        return Receiver(source, self.destination, self.secret, networks)

    def _add_context(self, view: Dependencies, transition: Transition) -> Transition:
        instance = int(transition.members["instance_key"])
        if self.includes_business_key and (key := view.find_business_key(instance)):
            transition.members["business_key"] = key
        if not self.includes_trace_context:
            return transition
        tracer = Tracer(view.settings.cluster, view.settings.timeline, sampling=0)
        return transition._replace(traceparent=find_traceparent(view.database, tracer, instance))

    def _wants(self, transition: Transition) -> bool:
        has_type = not self.types or PREFIX + transition.type in self.types
        return has_type and (not self.processes or transition.members["process_id"] in self.processes)
