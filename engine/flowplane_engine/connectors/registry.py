"""The kinds of export, and the files that keep their settings."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.connectors.events.export import EventsExport
from flowplane_engine.connectors.search.export import SearchExport
from flowplane_engine.connectors.traces.export import TracesExport

if TYPE_CHECKING:
    from flowplane_engine.connectors.base.export import Export

KINDS: Final[dict[str, type[Export]]] = {
    "search": SearchExport,
    "events": EventsExport,
    "traces": TracesExport,
}


def name_file(kind: str) -> str:
    """Each kind has its own, because an earlier release takes a kind that it does not know for damage."""
    return "exports.json" if kind == "search" else f"exports-{kind}.json"
