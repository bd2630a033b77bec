"""Receives the requests below /engine-rest. Most clusters get none, so their nodes never import that API."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from flowplane_engine.protocol.routes.dialects import is_camunda7
from flowplane_engine.support.tasks import BackgroundTasks

if TYPE_CHECKING:
    from flowplane_engine.node.audit.change_journal import ChangeJournal
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.rest.request import AskView
    from flowplane_engine.node.server.http import HttpService, Responder
    from flowplane_engine.node.server.http_head import HttpHead
    from flowplane_engine.node.view_host.worker_presence import WorkerPresence


@dataclass
class Camunda7Routes:
    """Serves Camunda 7's API beside another service."""

    node: Node
    commands: Commands
    view: AskView | None
    presence: WorkerPresence
    verifier: TokenVerifier | None
    journal: ChangeJournal
    otherwise: HttpService

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        if is_camunda7(head.target):
            return self._service(head)
        return self.otherwise(head)

    @cached_property
    def _service(self) -> HttpService:
        from flowplane_engine.node.camunda7.request import Cluster  # noqa: PLC0415
        from flowplane_engine.node.camunda7.service import Camunda7Service, load_table  # noqa: PLC0415

        read_scopes = self.verifier.read_scopes if self.verifier else None
        cluster = Cluster(self.node, self.view, self.commands, self.presence, BackgroundTasks(), read_scopes)
        if self.verifier is None:
            return Camunda7Service(cluster, None).route
        service = Camunda7Service(cluster, self.verifier.authorize)
        return self.journal.watch(service.route, self.verifier.read_scopes, load_table().routes)
