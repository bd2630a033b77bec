"""A single node leads all partitions, and replays their logs whenever a state in memory may differ from its log."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.node.management_server import declare_route
from flowplane_engine.node.partitions.data_loss import MAJORITY_LOST, DataLoss, LossDecision
from flowplane_engine.node.partitions.failed_commands import MemoryInvalid
from flowplane_engine.node.partitions.node import DataCheck, Node
from flowplane_engine.node.partitions.replica import Replica, loading
from flowplane_engine.storage.continuation import FOUND_EMPTY_FILE
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import AnotherWriter, LogDamaged, LogUnavailable
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.support.clock import EngineClock
from flowplane_engine.support.exit_codes import Problem
from flowplane_engine.support.file_errors import find_lack

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.management_server import Routes
    from flowplane_engine.node.partitions.capacity import Capacity
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.log.client import LogAccess, LogClient
    from flowplane_engine.storage.log.server import PrivateLogServer

logger = logging.getLogger(__name__)

_RETRY_SECONDS: Final = 1.0
_CHECK_POLL_SECONDS: Final = 0.05


class SingleNode(Node):
    """A node without peers, with its own log server."""

    def __init__(
        self,
        folder: DataFolder,
        server: PrivateLogServer,
        capacity: Capacity,
        clock: EngineClock,
        *,
        needs_peer_erasures: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        """Keep the partitions in a folder that this node has opened."""
        self._logs = PrivateLogs(server, folder.last_positions)
        replicas = {partition: Replica(log, folder, clock, capacity) for partition, log in self._logs.logs.items()}
        super().__init__(folder, replicas, clock, capacity)
        self._problem: Problem | None = None
        self._has_read_logs = False
        self._lacks_data = (folder.path / FOUND_EMPTY_FILE).exists() and not any(folder.last_positions.values())
        self._decision = LossDecision(folder, self.cells, self._find_loss, needs_peer_erasures=needs_peer_erasures)
        self.growth.aim_for(max(replicas))

    @property
    def is_ready(self) -> bool:
        """See `Node`."""
        return all(replica.partition.is_leading for replica in self.replicas.values())

    @property
    def has_read_logs(self) -> bool:
        """See `Node`."""
        return self._has_read_logs

    @property
    def routes(self) -> Routes:
        """See `Node`. Only another cell can tell that a single node has lost data."""
        if self.layout.cells == 1:
            return []
        return [declare_route("POST", "/continue", self._decision.decide_to_continue, since="1.8.0")]

    def set_data_check(self, result: DataCheck) -> None:
        """See `Node`. A node that requires data needs no other cell to tell that its empty folder is a loss."""
        super().set_data_check(DataCheck.FAILED if self._lacks_data else result)

    def describe_loss(self) -> dict[str, object] | None:
        """See `Node`."""
        return self._decision.describe_loss()

    def _find_loss(self) -> DataLoss | None:
        if self.data_check is not DataCheck.FAILED:
            return None
        node_id = self.layout.cluster_node_id
        if self._lacks_data and not self.is_known_elsewhere:
            return DataLoss([node_id], [], [], None, None)
        return DataLoss([], [node_id], [], None, node_id, is_outdated=True)

    @property
    def problem(self) -> str:
        """See `Node`."""
        if self.data_check is DataCheck.FAILED:
            return MAJORITY_LOST
        if self._problem:
            return self._problem.code
        return ""

    @property
    def log_access(self) -> LogAccess | None:
        """See `Node`."""
        return self._logs.access

    async def connect_to_log(self) -> LogClient:
        """See `Node`. The partitions deal with a server that is damaged or does not start, at their next append."""
        try:
            return await self._logs.connect()
        except (LogDamaged, LogUnavailable, OSError) as error:
            raise RequestFailed(type(error).__name__) from error

    async def rest_log_server(self) -> None:
        """See `PrivateLogs.rest`."""
        await self._logs.rest()

    def find_next_due(self) -> int | None:
        """Return the engine's time at which a partition next has work of its own."""
        for state in self.list_states():
            state.due.drop_outdated()
        times = (replica.partition.engine.next_due() for replica in self.replicas.values())
        return min((time for time in times if time is not None), default=None)

    def find_leader(self, partition: int) -> int | None:
        """See `Node`."""
        if self.replicas[partition].partition.is_leading:
            return self.layout.node_id
        return None

    async def run(self) -> None:
        """See `Node`."""
        try:
            with self._explaining_damage():
                while not self._is_stopping:
                    await self._lead_once()
        finally:
            await self._logs.close()

    def stop(self) -> None:
        """See `Node`."""
        self._is_stopping = True
        for replica in self.replicas.values():
            replica.partition.stop()

    def _pause_for_reload(self) -> None:
        for replica in self.replicas.values():
            if replica.partition.accepts_commands:
                replica.partition.stop("The node is replaying its logs. Try again soon.")

    async def _lead_once(self) -> None:
        """Replay the logs, and lead until a state may differ from its log."""
        try:
            await self._load()
            self._problem = None
            while self.data_check is not DataCheck.PASSED and not self._is_stopping:
                await asyncio.sleep(_CHECK_POLL_SECONDS)
                self._decision.exit_if_decided()
            if not self._is_stopping:
                self._folder.mark_proven()
                await self._lead_all()
        except MemoryInvalid:
            pass
        except AnotherWriter:
            logger.error("log_has_another_writer")
        except (LogUnavailable, OSError) as error:
            lack = find_lack(error)
            problem = lack or Problem.LOG_SERVER_FAILED
            # A damaged page file does not block the node, because it is simply rebuilt.
            if problem is not self._problem and (lack or not isinstance(error, PagesFailed)):
                self._problem = problem
                logger.error("node_blocked problem=%s reason=%s", problem.code, error)
            await asyncio.sleep(_RETRY_SECONDS)

    async def _load(self) -> None:
        self._has_read_logs = False
        for replica in self.replicas.values():
            replica.forget()
        with loading():
            await self._logs.open()
            replays = [replica.paging.start_replay() for replica in self.replicas.values()]
            for replica, replay in zip(self.replicas.values(), replays, strict=True):
                await replay.read(replica.log)
        self._logs.confirm_intact()
        for replica, replay in zip(self.replicas.values(), replays, strict=True):
            replica.adopt(replay)
        self._has_read_logs = True

    async def _lead_all(self) -> None:
        """Lead all partitions until one of them ends. They share the log server, so they are loaded together."""
        outcomes = await asyncio.gather(*map(self._lead, self.replicas.values()), return_exceptions=True)
        errors = [outcome for outcome in outcomes if outcome is not None]
        if errors:
            raise min(errors, key=lambda error: isinstance(error, MemoryInvalid))

    async def _lead(self, replica: Replica) -> None:
        try:
            if not self._is_stopping and self.data_check is DataCheck.PASSED:
                await replica.lead()
                await replica.snapshotting.take_last(replica.partition.engine)
        finally:
            # The call is deferred, because a partition that has not begun to lead yet would miss it.
            asyncio.get_running_loop().call_soon(self._pause_for_reload)
            await replica.snapshotting.cancel()
