"""What monitors use of the view."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.monitors.other_instances import Lineage
    from flowplane_engine.view.node_client.cells import CellViews
    from flowplane_engine.view.settings.retention import Retention
    from flowplane_engine.view.stalls.finder import StallFinder


class Dependencies(NamedTuple):
    """What monitors read of the view.

    Attributes:
        own_source: begins the sources of the events that the cluster exports.
        list_erased: returns the keys of those instances of other cells that were erased or deleted.
    """

    database: sqlite3.Connection
    follower: Follower
    events: EventStore
    stalls: StallFinder
    own_source: str
    retention: Retention
    cells: CellViews
    list_erased: Callable[[Sequence[Lineage]], list[int]]
