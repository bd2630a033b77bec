"""Loads each connector when it is first needed."""

from __future__ import annotations

import asyncio
from functools import cached_property
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from flowplane_engine.languages.bpmn.http_settings import REST_TYPE
from flowplane_engine.view.connectors.state import ConnectorState

if TYPE_CHECKING:
    from flowplane_engine.view.connectors.inbound import InboundHooks


class HttpConnectors(ConnectorState):
    """The view's part."""

    async def run(self) -> None:
        """Run until this is cancelled."""
        await asyncio.gather(self._run_rest_calls(), *map(self._run_agents, AGENT_TYPES))

    async def _run_rest_calls(self) -> None:
        await self.wait_for_calls(REST_TYPE)
        from flowplane_engine.view.connectors.rest_job import RestJob  # noqa: PLC0415
        from flowplane_engine.view.connectors.worker import ConnectorWorker  # noqa: PLC0415

        await ConnectorWorker(self, REST_TYPE, RestJob).run()

    async def _run_agents(self, job_type: str) -> None:
        await self.wait_for_calls(job_type)
        from flowplane_engine.view.connectors.agent.job import AgentJob  # noqa: PLC0415
        from flowplane_engine.view.connectors.worker import ConnectorWorker  # noqa: PLC0415

        await ConnectorWorker(self, job_type, AgentJob).run()

    @cached_property
    def inbound(self) -> InboundHooks:
        """The webhooks."""
        from flowplane_engine.view.connectors.inbound import InboundHooks  # noqa: PLC0415

        return InboundHooks(self)
