"""What the REST connector, the webhooks and their routes share."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from flowplane_engine.view.connectors.catalogue import ConnectorCatalogue
    from flowplane_engine.view.connectors.maskings import Maskings
    from flowplane_engine.view.connectors.settings import ConnectorSettings
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.client import NodeClient


@dataclass
class ConnectorState:
    """`has_news` is set when the switch or the models may have changed."""

    settings: ConnectorSettings
    catalogue: ConnectorCatalogue
    follower: Follower
    networks: tuple[str, ...]
    node: NodeClient
    maskings: Maskings
    has_news: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def is_enabled(self) -> bool:
        """Whether the cluster runs the connectors itself."""
        choice = self.settings.choice
        if choice is None:
            return self.follower.progress.runs_connectors_by_default
        return choice

    async def refresh(self) -> None:
        """Know the models that the node had at its last report."""
        await self.catalogue.refresh(self.follower.progress.models)
        if self.catalogue.may_lack_versions:
            await self.catalogue.refresh_other_cells()

    async def wait_for_calls(self) -> None:
        """Return when the connectors are on, and a model has a REST connector."""
        while True:
            self.has_news.clear()
            if self.is_enabled and self.follower.progress.is_current:
                await self.refresh()
                if self.catalogue.has_calls:
                    return
            await self.has_news.wait()
