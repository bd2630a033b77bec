"""Names the `source` of exported events, and recognizes it when they come back."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import quote

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import ViewSettings


def name_source(view: ViewSettings, export_id: str) -> str:
    """A restored instance keeps its keys but may run differently, so its events need other ids."""
    return f"{_name_cluster(view, export_id + '/')}timelines/{view.timeline}"


def name_own_sources(view: ViewSettings) -> str:
    """Return the start of the sources of all this cluster's exports and timelines."""
    return _name_cluster(view, "ex_")


def _name_cluster(view: ViewSettings, otherwise: str) -> str:
    # An engine without an audience is known by its folder, which the next engine may have too.
    return "/flowplane/clusters/" + (otherwise if view.cluster.startswith("/") else f"{quote(view.cluster, safe='')}/")
