"""What the connectors and their routes share."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from flowplane_engine.protocol.connectors import is_run_by_cluster
from flowplane_engine.view.connectors.settings import Switch

if TYPE_CHECKING:
    from flowplane_engine.view.connectors.catalogue import ConnectorCatalogue
    from flowplane_engine.view.connectors.maskings import Maskings
    from flowplane_engine.view.connectors.settings import ConnectorSettings
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.client import NodeClient


@dataclass
class ConnectorState:
    """The settings, the models and the node."""

    settings: ConnectorSettings
    catalogue: ConnectorCatalogue
    follower: Follower
    networks: tuple[str, ...]
    node: NodeClient
    maskings: Maskings
    _has_news: dict[str, asyncio.Event] = field(default_factory=dict)

    @property
    def switch(self) -> Switch:
        """A person's choice, or else the node's defaults."""
        return self.settings.choice or Switch.by_default(self.follower.progress)

    @property
    def is_enabled(self) -> bool:
        """Whether the cluster runs the connectors itself."""
        return self.switch.is_enabled

    def runs(self, connector_type: str) -> bool:
        """Return whether the cluster now runs the connector of this type."""
        switch = self.switch
        return is_run_by_cluster(connector_type, is_enabled=switch.is_enabled, runs_agents=switch.runs_agents)

    def note_news(self) -> None:
        """Tell the workers that the switch or the models may have changed."""
        for has_news in self._has_news.values():
            has_news.set()

    async def refresh(self) -> None:
        """Know the models that the node had at its last report."""
        await self.catalogue.refresh(self.follower.progress.models)
        if self.catalogue.may_lack_versions:
            await self.catalogue.refresh_other_cells()

    async def wait_for_calls(self, job_type: str) -> None:
        """Return when a connector is on, and a model uses it."""
        has_news = self._has_news.setdefault(job_type, asyncio.Event())
        while True:
            has_news.clear()
            if self.runs(job_type) and self.follower.progress.is_current:
                await self.refresh()
                if job_type in self.catalogue.job_types:
                    return
            await has_news.wait()
