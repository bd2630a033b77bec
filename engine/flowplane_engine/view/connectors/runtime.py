"""Loads the REST connector and the webhooks when they are first needed."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from flowplane_engine.view.connectors.state import ConnectorState

if TYPE_CHECKING:
    from flowplane_engine.view.connectors.inbound import InboundHooks


class HttpConnectors(ConnectorState):
    """The view's part."""

    async def run(self) -> None:
        """Run until this is cancelled."""
        await self.wait_for_calls()
        from flowplane_engine.view.connectors.worker import RestWorker  # noqa: PLC0415

        await RestWorker(self).run()

    @cached_property
    def inbound(self) -> InboundHooks:
        """The webhooks."""
        from flowplane_engine.view.connectors.inbound import InboundHooks  # noqa: PLC0415

        return InboundHooks(self)
