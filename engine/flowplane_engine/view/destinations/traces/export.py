"""The export of traces."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, ClassVar, Self, TypedDict

from msgspec.structs import replace

from flowplane_engine.core.flow.tracing import Tracer
from flowplane_engine.protocol.messages import Tracing
from flowplane_engine.protocol.routes.changes import (
    merge,
)
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.view.destinations.base.export import Export, IncludesBusinessKey
from flowplane_engine.view.destinations.traces.settings import ShownDestination, TracesDestination
from flowplane_shared.addresses import check_url

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from flowplane_engine.view.destinations.base.destination import Destination
    from flowplane_engine.view.destinations.base.export import Dependencies
    from flowplane_engine.view.destinations.traces.spans import Span
    from flowplane_engine.view.feeds.journal import Feed


class _Options(TypedDict):
    sampling: Annotated[float, about("Only for traces.")]
    includes_business_key: Annotated[bool, about("Only for events and traces.")]


class TracesExport(Export, frozen=True, kw_only=True, tag="traces"):
    """Sends each sampled instance as a trace."""

    first_release: ClassVar[str] = "1.6.0"

    destination: Annotated[TracesDestination, about("The collector that gets the traces.")]
    includes_variables: Annotated[bool, about(internal=True)] = False
    # It applies to the instances whose caller does not decide.
    sampling: Annotated[
        float, about("The share of the instances that are traced. 1 by default.", minimum=0, maximum=1)
    ] = 1.0
    includes_business_key: IncludesBusinessKey = False

    def clean(self, networks: Sequence[str]) -> TracesExport:
        """Raises `ValueError`."""
        if self.includes_variables:
            raise ValueError("Spans never have variables. Leave includes_variables out.")
        if not 0 <= self.sampling <= 1:
            raise ValueError("The sampling must be a share from 0 to 1, such as 0.1 for one instance in ten.")
        destination = self.destination.clean()
        check_url(destination.url, networks, allows_http=True)
        return replace(self, destination=destination)

    def change(self, given: Json) -> Self:
        """Raises `ValueError`."""
        return replace(merge(self, given), destination=self.destination.change(given.get("destination", {})))

    def describe_destination(self) -> ShownDestination:
        """Leave the credentials out."""
        return self.destination.describe()

    def describe_options(self) -> _Options:
        """Return what it sends."""
        return {"sampling": self.sampling, "includes_business_key": self.includes_business_key}

    def connect(self, view: Dependencies) -> tuple[Feed[Span], Destination[Span]]:
        """Send spans to the collector."""
        from flowplane_engine.view.destinations.traces.collector import Collector  # noqa: PLC0415
        from flowplane_engine.view.destinations.traces.feed import SpanFeed  # noqa: PLC0415

        tracer = Tracer(view.settings.cluster, view.settings.timeline, self.sampling)
        find_key = view.find_business_key if self.includes_business_key else None
        feed = SpanFeed(view.database, tracer, self.created_at, find_key)
        return feed, Collector(self.destination, view.settings.networks)


def find_tracing(exports: Iterable[Export], cluster: str) -> Tracing | None:
    """Return what the nodes need to know of these exports."""
    return next((Tracing(cluster, it.sampling) for it in exports if isinstance(it, TracesExport)), None)
