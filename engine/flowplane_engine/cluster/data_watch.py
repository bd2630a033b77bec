"""Reports that a majority of the log servers have lost their files, and takes a person's decision to continue."""

from __future__ import annotations

import asyncio
import logging
from http import HTTPStatus
from typing import TYPE_CHECKING

from flowplane_engine.cluster.census import Census, DataLoss, DataReport
from flowplane_engine.cluster.heartbeats import TICK_SECONDS
from flowplane_engine.node.management import NOT_READY, json_response
from flowplane_engine.storage.continuation import Continuation
from flowplane_engine.storage.conversion import Conversion
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.cluster.heartbeats import Peers
    from flowplane_engine.cluster.replica import ClusterReplica
    from flowplane_engine.node.management import Query
    from flowplane_engine.rpc.http import HttpResponse
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


class DataWatch:
    """What this node knows about its own data and that of the others.

    Attributes:
        lacks_log, is_founder: as in `DataReport`.
        waiting_peers: the reports of nodes that send no heartbeats, because they reach no log server.
    """

    def __init__(
        self, folder: DataFolder, replicas: Collection[ClusterReplica], peers: Peers, *, requires_data: bool
    ) -> None:
        self._folder = folder
        self._replicas = replicas
        self._peers = peers
        self._requires_data = requires_data
        self._continuation = Continuation(folder.path)
        self._is_decided = False
        # Without a majority, a node that starts can load only its snapshots. This file changes with each later record.
        self._stored_at = int((folder.path / "position").stat().st_mtime * 1000)
        self.lacks_log = False
        self.is_founder = bool(Conversion(folder.path).step) or self._continuation.is_prepared
        self.waiting_peers: dict[int, DataReport] = {}

    def describe(self) -> DataReport:
        """Return this node's report."""
        has_read_records = not self.is_founder and any(replica.log.was_read for replica in self._replicas)
        last_record_at = max(self._stored_at, *(replica.state.now for replica in self._replicas))
        return DataReport(self.lacks_log, has_read_records, self.is_founder, last_record_at if has_read_records else 0)

    def hears(self, node_id: int) -> bool:
        """Return whether that node's heartbeats arrive."""
        return node_id in self._peers.alive

    def take_census(self) -> Census:
        """Return what this node knows of all nodes now."""
        reports = dict(self.waiting_peers) if self.lacks_log else {}
        reports.update((node_id, peer.data) for node_id, peer in self._peers.alive.items())
        reports[self._folder.layout.node_id] = self.describe()
        return Census(self._folder.layout, reports, requires_data=self._requires_data)

    def find_loss(self) -> DataLoss | None:
        """See `Census`."""
        return self.take_census().find_loss()

    async def run(self) -> None:
        """Log a loss when it is found.

        Raises:
            CannotRun: a person has decided to continue, which the node's next start carries out.
        """
        was_lost = False
        while not self._is_decided:
            loss = self.find_loss()
            if loss is not None and not was_lost:
                logger.error("majority_lost empty_nodes=%s surviving_nodes=%s", loss.empty_nodes, loss.surviving_nodes)
            was_lost = loss is not None
            await asyncio.sleep(TICK_SECONDS)
        for replica in self._replicas:
            # Memory may have records that this node's log server never got.
            if replica.is_loaded:
                replica.kept.keep(replica.partition.engine)
        raise CannotRun(Problem.CONTINUING, "Start this node again. The cluster then continues without the lost data.")

    async def decide_to_continue(self, _: Query) -> HttpResponse:
        """Answer `POST /continue`."""
        node_id = self._folder.layout.node_id
        if self._is_decided or self._continuation.is_prepared:
            return json_response({"node_id": node_id})
        if (loss := self.find_loss()) is None:
            return json_response({"error": "nothing_lost", "node_id": None}, HTTPStatus.CONFLICT)
        if loss.next_node != node_id:
            return json_response({"error": _explain_refusal(loss), "node_id": loss.next_node}, HTTPStatus.CONFLICT)
        try:
            self._continuation.decide(self._folder.last_positions, is_last=loss.surviving_nodes == [node_id])
        except OSError as error:
            logger.error("decision_not_stored reason=%s", error.strerror)
            return NOT_READY
        self._is_decided = True
        return json_response({"node_id": node_id})


def _explain_refusal(loss: DataLoss) -> str:
    if loss.absent_nodes:
        return "nodes_absent"
    return "another_node_first" if loss.surviving_nodes else "nothing_survives"
