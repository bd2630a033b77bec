"""A cell's loss of acknowledged data, and a person's decision to continue without that data.

Design: docs/design/log.md#lost-disks
"""

from __future__ import annotations

import logging
from dataclasses import asdict, dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.management_server import NOT_READY, json_response, refuse_parameter
from flowplane_engine.node.partitions.peer_erasures import PeerErasures
from flowplane_engine.storage.continuation import Continuation
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.cells.other_cells import OtherCells
    from flowplane_engine.node.management_server import Query
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)

MAJORITY_LOST: Final = "majority_lost"


@dataclass(frozen=True, slots=True)
class DataLoss:
    """What a person needs to know after a cell has lost acknowledged data.

    Attributes:
        absent_nodes: the nodes with a log server, and the known survivors, that cannot be reached.
        complete_until: a survivor has all that was acknowledged before this time. Anything later may be lost.
        next_node: the survivor that takes the request to continue, or None if the cluster cannot continue now.
        is_outdated: another cell knows of records that the survivors lack.
    """

    empty_nodes: list[int]
    surviving_nodes: list[int]
    absent_nodes: list[int]
    complete_until: int | None
    next_node: int | None
    is_outdated: bool = False

    def count_from(self, first_node: int) -> DataLoss:
        """Return the loss with the ids that its cell's nodes have in the whole cluster."""
        return DataLoss(
            [first_node + node_id for node_id in self.empty_nodes],
            [first_node + node_id for node_id in self.surviving_nodes],
            [first_node + node_id for node_id in self.absent_nodes],
            self.complete_until,
            None if self.next_node is None else first_node + self.next_node,
            self.is_outdated,
        )


class LossDecision:
    """Stores the decision, which the node's next start carries out."""

    def __init__(
        self,
        folder: DataFolder,
        cells: OtherCells,
        find_loss: Callable[[], DataLoss | None],
        save_memory: Callable[[], None] = lambda: None,
        *,
        needs_peer_erasures: Callable[[], Awaitable[bool]] | None,
    ) -> None:
        """`save_memory` stores what only this process has. It may raise `OSError`."""
        self._needs_peer_erasures = needs_peer_erasures
        self._lacked_erasures = False
        self._folder = folder
        self._cells = cells
        self._erasures = PeerErasures(cells, folder.path)
        self._find_loss = find_loss
        self._save_memory = save_memory
        self._continuation = Continuation(folder.path)
        self._is_decided = False

    def describe_loss(self) -> dict[str, object] | None:
        """Return the member `data_loss` of the node's status."""
        if (loss := self._find_loss()) is None:
            return None
        lacks_erasures = self._lacked_erasures and not self._erasures.list_intact_nodes()
        return asdict(loss) | {"lacks_erasures": lacks_erasures}

    def exit_if_decided(self) -> None:
        """Raise `CannotRun` once a person has decided to continue."""
        if self._is_decided:
            message = "Start this node again. The cluster then continues without the lost data."
            raise CannotRun(Problem.CONTINUING, message)

    async def decide_to_continue(self, query: Query) -> HttpResponse:
        """Answer `POST /continue`."""
        if (without_erasures := query.get("without_erasures", "no")) not in ("yes", "no"):
            raise refuse_parameter("without_erasures")
        node_id = self._folder.layout.cluster_node_id
        if self._is_decided or self._continuation.is_prepared:
            return json_response({"node_id": node_id})
        if (loss := self._find_loss()) is None:
            return json_response({"error": "nothing_lost", "node_id": None}, HTTPStatus.CONFLICT)
        if loss.next_node != node_id:
            return json_response({"error": _explain_refusal(loss), "node_id": loss.next_node}, HTTPStatus.CONFLICT)
        try:
            is_settled = await self._erasures.fetch() or without_erasures == "yes"
            if not is_settled and self._needs_peer_erasures and await self._needs_peer_erasures():
                self._lacked_erasures = True
                return json_response({"error": "erasures_unknown", "node_id": node_id}, HTTPStatus.CONFLICT)
            if self._find_loss() != loss:
                return NOT_READY
            self._save_memory()
            self._continuation.decide(self._folder.last_positions, is_last=loss.surviving_nodes == [node_id])
        except Unavailable:
            logger.warning("decision_not_stored reason=the store or another cell has not sent its erasures")
            return NOT_READY
        except OSError as error:
            logger.error("decision_not_stored reason=%s", error.strerror)
            return NOT_READY
        self._is_decided = True
        if unreachable := self._cells.list_unreachable():
            return json_response({"node_id": node_id, "unreachable_cells": unreachable})
        return json_response({"node_id": node_id})


def _explain_refusal(loss: DataLoss) -> str:
    if loss.absent_nodes:
        return "nodes_absent"
    if loss.surviving_nodes:
        return "another_node_first"
    return "nothing_survives"
