"""The export to a search server."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, ClassVar, Self

from msgspec.structs import replace

from flowplane_engine.protocol.routes.changes import (
    merge,
)
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.view.destinations.base.export import Export
from flowplane_engine.view.destinations.search.settings import SearchDestination, ShownDestination
from flowplane_shared.addresses import check_url

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.base.destination import Destination
    from flowplane_engine.view.destinations.base.export import Dependencies
    from flowplane_engine.view.feeds.journal import Feed
    from flowplane_engine.view.feeds.rows.records import Record


class SearchExport(Export, frozen=True, kw_only=True, tag="search"):
    """Keeps a document for each instance, element, incident and variable in a search server."""

    first_release: ClassVar[str] = "1.5.0"

    destination: Annotated[SearchDestination, about("The search server that gets the documents.")]

    def clean(self, networks: Sequence[str]) -> SearchExport:
        """Raises `ValueError`."""
        destination = self.destination.clean()
        check_url(destination.url, networks)
        return replace(self, destination=destination)

    def change(self, given: Json) -> Self:
        """Raises `ValueError`."""
        return replace(merge(self, given), destination=self.destination.change(given.get("destination", {})))

    def needs_copy(self, earlier: Self) -> bool:
        """Other indices lack the earlier records, and so far none may have had the variables."""
        new = self.destination
        old = earlier.destination
        has_moved = (new.url, new.index_prefix) != (old.url, old.index_prefix)
        return has_moved or (self.includes_variables and not earlier.includes_variables)

    def describe_destination(self) -> ShownDestination:
        """Leave the credentials out."""
        return self.destination.describe()

    def connect(self, view: Dependencies) -> tuple[Feed[Record], Destination[Record]]:
        """Send rows to the server."""
        from flowplane_engine.view.destinations.search.server import SearchServer  # noqa: PLC0415
        from flowplane_engine.view.feeds.rows.records import RowFeed  # noqa: PLC0415

        server = SearchServer(self.destination, view.settings, view.database, view.follower)
        return RowFeed(view.database, includes_variables=self.includes_variables), server
