"""What the handler of a route that a node answers works with."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from flowplane_engine.protocol.requests import Request

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.rest.request import AskView
    from flowplane_engine.node.routes.cancellation_reports import CancellationReporter
    from flowplane_engine.node.routes.load_reports import LoadReports
    from flowplane_engine.node.view_host.resource_use import ResourceMeter


@dataclass(frozen=True, slots=True)
class GatewayRequest(Request):
    """A request below /view/v1 that the node answers itself."""

    commands: Commands
    node: Node
    resources: ResourceMeter
    runs_connector: Callable[[str], bool]
    cancellations: CancellationReporter
    load: LoadReports
    view: AskView | None
