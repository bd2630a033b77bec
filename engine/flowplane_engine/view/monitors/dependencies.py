"""What monitors use of the view."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.settings.retention import Retention
    from flowplane_engine.view.stalls.finder import StallFinder


class Dependencies(NamedTuple):
    """What monitors read of the view. `own_source` begins the sources of the events that the cluster exports."""

    database: sqlite3.Connection
    follower: Follower
    events: EventStore
    stalls: StallFinder
    own_source: str
    retention: Retention
