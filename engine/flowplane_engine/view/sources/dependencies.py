"""What sources use of the view."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.cells import CellViews
    from flowplane_engine.view.node_client.client import NodeClient


class Dependencies(NamedTuple):
    """What a source needs. `append_events` returns once the file has a record, and raises `Refused`."""

    events: EventStore
    follower: Follower
    settings: ViewSettings
    node: NodeClient
    cells: CellViews
    append_events: Callable[[bytes], Awaitable[None]]
