"""A node of a cluster: exchanges heartbeats, and tells its replicas when to take over and when to give up."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine import __version__
from flowplane_engine.node.cells.reports import Member
from flowplane_engine.node.cluster import heartbeats
from flowplane_engine.node.cluster.calls import PeerCalls
from flowplane_engine.node.cluster.common_time import CommonTime
from flowplane_engine.node.cluster.data_watch import DataWatch
from flowplane_engine.node.cluster.first_logs import create_first_logs
from flowplane_engine.node.cluster.heartbeats import DEAD_TICKS, HEARTBEAT_SUBJECT, TICK_SECONDS, Heartbeat, Peers
from flowplane_engine.node.cluster.keepalive import KEEPALIVE_SUBJECT, Keepalive
from flowplane_engine.node.cluster.leadership import Leadership
from flowplane_engine.node.cluster.log_checks import LogChecks
from flowplane_engine.node.cluster.log_link import LogLink
from flowplane_engine.node.cluster.log_watch import CHECK_SECONDS
from flowplane_engine.node.cluster.rebuild_watch import RebuildWatch
from flowplane_engine.node.cluster.replica import ClusterReplica
from flowplane_engine.node.cluster.salvage import salvage_logs
from flowplane_engine.node.cluster.snapshot_copies import SNAPSHOT_TOPIC, SnapshotCopies
from flowplane_engine.node.cluster.starvation import Starvation
from flowplane_engine.node.cluster.succession import Succession
from flowplane_engine.node.errors import NotLeader
from flowplane_engine.node.management_server import declare_route
from flowplane_engine.node.partitions.capacity import Shortage
from flowplane_engine.node.partitions.data_loss import MAJORITY_LOST
from flowplane_engine.node.partitions.defects import find_defects_in
from flowplane_engine.node.partitions.node import DataCheck, Node
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.roles import EARLIER_VIEW_NODE, ViewReport
from flowplane_engine.storage.layout import FORMAT
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.storage.rebuilds import Rebuilds, RebuildStatus
from flowplane_engine.support.clock import EngineClock, read_wall_ms
from flowplane_engine.support.exit_codes import Problem
from flowplane_engine.support.idling import Idling
from flowplane_engine.support.tasks import cancel_all
from flowplane_engine.support.times import DAY

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.partitions.capacity import Capacity
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.protocol.messages import Defect
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.log.client import LogAccess, LogClient
    from flowplane_engine.storage.versions import Origin

logger = logging.getLogger(__name__)

_CALL_TOPIC: Final = "call"
_VIEW_TOPIC: Final = "view"
_ACCESS_TOPIC: Final = "access"
_LOAD_TOPIC: Final = "load"
_IDLE_CHECK_TICKS: Final = 5
_MAX_PAUSE_SECONDS: Final = 2.0
_LAST_RESPONSES_SECONDS: Final = 3.0


class ClusterNode(Node):
    """Has a replica of every partition, and leads its share of them."""

    replicas: Mapping[int, ClusterReplica]

    def __init__(
        self,
        settings: Settings,
        folder: DataFolder,
        origin: Origin,
        capacity: Capacity,
        *,
        needs_peer_erasures: Callable[[], Awaitable[bool]],
    ) -> None:
        """Join a cluster with the data in a folder that this node has opened."""
        cluster = settings.cluster
        layout = folder.layout
        clock = EngineClock(self._read_time)
        assert cluster is not None
        idling = Idling()
        self._link = LogLink(cluster, folder, origin, idling)
        self._server = self._link.server
        self._connection = self._link.connection
        replicas = {
            partition: ClusterReplica(partition, self._connection, folder, clock, capacity)
            for partition in layout.partition_ids
        }
        super().__init__(folder, replicas, clock, capacity, idling)
        self._pauses_appends = False
        self._load = 0.0
        self._starvation = Starvation()
        self._served_jobs: frozenset[int] = frozenset()
        self._kept_jobs: frozenset[int] = frozenset()
        self._token = secrets.token_hex(8)
        self._keepalive = Keepalive(self._token, self._connection, idling, self._has_loaded_states)
        self._peers = Peers()
        self._rebuild = RebuildWatch(Rebuilds(folder.path, settings.disk_reserve_bytes), self._link)
        self._data = DataWatch(
            folder,
            replicas.values(),
            self._peers,
            self.cells,
            requires_data=settings.requires_data,
            needs_peer_erasures=needs_peer_erasures,
        )
        if self._link.lacks_log:
            self._data.note_missing_log()
        creates_logs = layout.has_log_server and not settings.requires_data
        self._checks = LogChecks(replicas, self._data, lambda: self._leadership, creates_logs=creates_logs)
        self._missing_since = {
            node_id: read_wall_ms() for node_id in range(layout.replicas) if node_id != layout.node_id
        }
        self._time = CommonTime()
        self._calls = PeerCalls(self._connection, self._token)
        self._copies = SnapshotCopies(replicas, self._peers, self._calls)
        self._connected_ticks = 0
        self._last_news = self._describe()
        self._leadership = Leadership(layout, [self._last_news])
        self._succession = Succession(layout.node_id, replicas)
        self._has_news = asyncio.Event()
        self.freeze.listeners.append(self._has_news.set)
        self._replicas_may_run = asyncio.Event()
        for replica in replicas.values():
            replica.report_change = self._has_news.set
            replica.log.on_use = idling.note_work
            replica.fetch_snapshot = self._copies.fetch

    # See `Node` -------------------------------------------------------------------------------------------------------

    def _find_format_of_cell(self) -> int:
        return self._leadership.common_format

    @property
    def is_ready(self) -> bool:
        """See `Node`. Its log server must have caught up too, so that the next node of a rolling restart may stop."""
        return self.has_current_state and (self._server is None or self._server.is_current)

    @property
    def has_current_state(self) -> bool:
        """See `Node`."""
        return self.has_read_logs and self.data_check is DataCheck.PASSED

    @property
    def has_read_logs(self) -> bool:
        """See `Node`."""
        return all(replica.is_current for replica in self._list_needed()) and self._is_settled

    def set_data_check(self, result: DataCheck) -> None:
        """See `Node`. The others hear of it at once."""
        super().set_data_check(result)
        self._data.is_outdated = result is DataCheck.FAILED
        for replica in self.replicas.values():
            replica.may_lead = result is DataCheck.PASSED
        self._has_news.set()

    @property
    def is_cut_off(self) -> bool:
        """See `Node`."""
        return all(replica.watch.is_unavailable for replica in self.replicas.values())

    @property
    def may_lack_news(self) -> bool:
        """See `Node`."""
        return self._peers.are_all_silent

    @property
    def problem(self) -> str:
        """See `Node`."""
        if self._data.find_loss() is not None:
            return MAJORITY_LOST
        if any(replica.kept.position is not None for replica in self.replicas.values()):
            return "log_lost_records"
        for replica in self.replicas.values():
            if replica.lack is not None:
                return replica.lack.code
        if self._rebuild.has_damage:
            return Problem.DATA_DAMAGED.code
        if self._server is not None and self._server.has_failed:
            return Problem.LOG_SERVER_FAILED.code
        if any(replica.watch.is_unavailable for replica in self.replicas.values()):
            return "log_unavailable"
        return ""

    @property
    def members(self) -> list[Member]:
        """See `Node`."""
        nodes = sorted([self._describe(), *self._peers.alive.values()], key=lambda node: node.node_id)
        return [
            Member(
                node.node_id,
                node.host,
                node.port,
                node.version,
                node.shortage,
                node.load,
                node.view_lag,
                node.quiet_for,
            )
            for node in nodes
        ]

    @property
    def routes(self) -> Routes:
        """See `Node`."""
        return [
            declare_route("POST", "/salvage", self._salvage, since="1.1.0"),
            declare_route("POST", "/continue", self._data.decision.decide_to_continue, since="1.8.0"),
        ]

    def describe_rebuild(self) -> RebuildStatus:
        """See `Node`."""
        return self._rebuild.describe()

    def describe_loss(self) -> dict[str, object] | None:
        """See `Node`."""
        return self._data.decision.describe_loss()

    def find_leader(self, partition: int) -> int | None:
        """See `Node`."""
        leader = self._leadership.leaders.get(partition)
        if leader is None or self.replicas[partition].watch.is_unavailable:
            return None
        return leader.node_id

    async def forward(self, partition: int, call: bytes, seconds: float) -> bytes:
        """See `Node`."""
        self.idling.note_work()
        leader = self._leadership.leaders.get(partition)
        if leader is None or leader.token == self._token:
            raise NotLeader
        return await self._calls.request(leader.token, _CALL_TOPIC, call, seconds)

    @property
    def log_access(self) -> LogAccess | None:
        """See `Node`."""
        return self._connection.access

    async def connect_to_log(self) -> LogClient:
        """See `Node`."""
        return await self._connection.connect()

    def list_peer_views(self) -> dict[int, ViewReport | None]:
        """See `Node`."""
        return {node_id: peer.view for node_id, peer in self._peers.alive.items()}

    def list_missing_nodes(self) -> dict[int, int]:
        """See `Node`.

        A node without a log server counts as missing for only a day, and not at all if it was stopped.
        """
        if not self._is_settled:
            return {}
        return {
            node_id: since
            for node_id, since in self._missing_since.items()
            if node_id < self.layout.replicas or read_wall_ms() - since < DAY
        }

    async def call_view(self, node_id: int, content: bytes, seconds: float) -> bytes:
        """See `Node`."""
        peer = self._peers.alive.get(node_id)
        if peer is None or not peer.has_view:
            raise NotLeader
        return await self._calls.request(peer.token, _VIEW_TOPIC, content, seconds)

    async def call_load(self, node_id: int, seconds: float) -> bytes:
        """See `Node`."""
        peer = self._peers.alive.get(node_id)
        if peer is None or not peer.measures_load:
            raise NotLeader
        return await self._calls.request(peer.token, _LOAD_TOPIC, b"", seconds)

    def list_access_peers(self) -> list[str]:
        """See `Node`."""
        peers = sorted(self._peers.alive.values(), key=lambda peer: (peer.node_id < self.layout.node_id, peer.node_id))
        return [peer.token for peer in peers if peer.shares_access and not peer.is_leaving]

    def list_log_peers(self) -> dict[str, bool]:
        """See `Node`."""
        peers = self._peers.alive.values()
        return {peer.token: peer.shares_access for peer in peers if peer.node_id < self.layout.replicas}

    async def call_access(self, peer: str, content: bytes, seconds: float) -> bytes:
        """See `Node`."""
        return await self._calls.request(peer, _ACCESS_TOPIC, content, seconds)

    async def confirm_ends(self) -> None:
        """See `Node`."""
        await self._link.confirm_ends([replica.log for replica in self._list_needed()])

    async def find_ends(self) -> dict[int, int]:
        """See `Node`. If two rounds of asking give the same ends, all logs had them between the rounds.

        Ends from different moments could hold a client's later command without its earlier one. The pause only makes
        two equal rounds likely.
        """
        self.pause_appends(is_paused=len(self.replicas) > 1)
        try:
            async with asyncio.timeout(_MAX_PAUSE_SECONDS):
                previous = None
                while True:
                    ends = await self.find_each_end()
                    if ends == previous or len(ends) == 1:
                        return ends
                    previous = ends
        except TimeoutError:
            raise LogUnavailable("the logs have not stood still") from None
        finally:
            self.pause_appends(is_paused=False)

    def pause_appends(self, *, is_paused: bool) -> None:
        """See `Node`. The leaders learn of it from the next heartbeat."""
        self._pauses_appends = is_paused
        self._has_news.set()

    async def find_each_end(self) -> dict[int, int]:
        """See `Node`."""
        ends = await asyncio.gather(*(replica.log.find_end() for replica in self.replicas.values()))
        return dict(zip(self.replicas, ends, strict=True))

    def stop(self) -> None:
        """See `Node`. The other nodes take over at once."""
        self._is_stopping = True
        for replica in self.replicas.values():
            replica.stop()
        self._replicas_may_run.set()
        self._has_news.set()

    def halt(self, owner: int) -> None:
        """See `Node`. The others hear of it at once."""
        super().halt(owner)
        self._has_news.set()

    async def run(self) -> None:
        """See `Node`."""
        assert self.serve_forwarded is not None
        handlers = {_CALL_TOPIC: self.serve_forwarded, SNAPSHOT_TOPIC: self._copies.serve}
        if self.serve_view is not None:
            handlers[_VIEW_TOPIC] = self.serve_view
        if self.serve_access is not None:
            handlers[_ACCESS_TOPIC] = self.serve_access
        if self.serve_load is not None:
            handlers[_LOAD_TOPIC] = self.serve_load
        try:
            async with (
                self._calls.serving(handlers),
                self._connection.subscription(HEARTBEAT_SUBJECT, self._hear),
                self._connection.subscription(KEEPALIVE_SUBJECT, lambda token, _: self._peers.keep(token.decode())),
            ):
                with self._explaining_damage(), self._rebuild.noting_damage(), self._keepalive.running():
                    await self._run_tasks()
        finally:
            await self._link.close()

    async def _run_tasks(self) -> None:
        endless = [self._tick(), self._report_news(), self._check_logs(), self._data.run(self.idling)]
        logs = [replica.log for replica in self.replicas.values()]
        endless.append(self._link.run(logs, self._data, self._send_heartbeat))
        endless.append(self._rebuild.run(lambda: self.is_ready and not self.problem, self.idling))
        replicas = [asyncio.create_task(self._run_replica(replica)) for replica in self.replicas.values()]
        tasks = {*replicas, *map(asyncio.create_task, endless)}
        try:
            while not tasks.isdisjoint(replicas):
                done, tasks = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    task.result()
            await self._send_heartbeat()
            await self._calls.finish(_LAST_RESPONSES_SECONDS)
        finally:
            # Each replica is cancelled only once, because it must finish its cleanup.
            for replica_task in tasks.intersection(replicas):
                replica_task.cancel()
            await cancel_all(tasks.difference(replicas))
            await asyncio.wait(replicas)

    async def _run_replica(self, replica: ClusterReplica) -> None:
        await self._replicas_may_run.wait()
        await replica.run()

    # Heartbeats -------------------------------------------------------------------------------------------------------

    @property
    def _is_settled(self) -> bool:
        """Whether this node has listened long enough to know every node that is alive."""
        return self._connected_ticks >= DEAD_TICKS

    @property
    def _is_whole(self) -> bool:
        """Whether another node may give up its damaged files for this node's."""
        if not self.is_ready or self._is_stopping or self._rebuild.is_rebuilding or self._leadership.damaged:
            return False
        if self.capacity.shortage is Shortage.DISK_FULL or (self._server is not None and self._server.holes):
            return False
        return not any(replica.watch.doubts or replica.watch.is_unavailable for replica in self.replicas.values())

    def _read_time(self) -> int | None:
        """Return the cluster's common time, or None if that is not known yet.

        A node that has heard no other node relies on its own clock only if it has to lead.
        """
        is_needed = self._time.has_other_clocks or any(replica.term for replica in self.replicas.values())
        if is_needed:
            return self._time.read_ms()
        return None

    def list_peer_defects(self) -> dict[int, Defect]:
        """See `Node`."""
        return {partition: it for peer in self._peers.alive.values() for partition, it in peer.defects.items()}

    def _describe(self) -> Heartbeat:
        reports = {partition: replica.describe() for partition, replica in self.replicas.items()}
        host, port = self.address
        self._data.has_diverged = self.has_diverged
        self._data.is_known_elsewhere = self.is_known_elsewhere
        return Heartbeat(
            node_id=self.layout.node_id,
            token=self._token,
            replicas=reports,
            is_leaving=self._is_stopping,
            host=host,
            port=port,
            version=__version__,
            pauses_appends=self._pauses_appends,
            is_short_of_disk=self.capacity.shortage in {Shortage.DISK_LOW, Shortage.DISK_FULL},
            max_format=FORMAT,
            wall_ms=read_wall_ms(),
            has_view=self.serve_view is not None,
            tracing=self.tracing.current,
            shortage=self.capacity.reported_shortage or "",
            view=self.view_report,
            view_lag=self.view_lag.measure(),
            holes=self._server.holes if self._server else {},
            load=self._load,
            extra_ticks=self._starvation.extra_ticks,
            served_jobs=self._served_jobs,
            kept_jobs=self._kept_jobs,
            freeze=self.freeze.current,
            quiet_for=self.freeze.quiet_for,
            replaced_by=self.replaced_by,
            shares_access=self.serve_access is not None,
            measures_load=self.serve_load is not None,
            data=self._data.describe(),
            is_whole=self._is_whole,
            defects=find_defects_in(it.state for it in self.replicas.values() if it.partition.is_leading),
            may_idle=self.idling.is_possible and not self._pauses_appends,
        )

    async def _tick(self) -> None:
        while True:
            began = time.monotonic()
            used = time.thread_time()
            was_idle = self.idling.is_on
            await self.idling.pause(TICK_SECONDS)
            self._load = (self._load + (time.thread_time() - used) / (time.monotonic() - began)) / 2
            self._starvation.measure()
            self._served_jobs = self.ready_jobs.list_served()
            if self.layout.cells > 1:
                self._kept_jobs = self.ready_jobs.list_kept_in_cell()
            if self._connection.client:
                self._connected_ticks += 1
            else:
                self._connected_ticks = 0
            if not was_idle:
                self._forget_dead_peers()
            if self._server is not None:
                self._server.watch_disk(is_full=self.capacity.shortage is Shortage.DISK_FULL)
            await self._send_heartbeat()

    def _has_loaded_states(self) -> bool:
        return all(it.is_loaded or it.id in self.postponed_partitions for it in self.replicas.values())

    def _forget_dead_peers(self) -> None:
        for peer in self._peers.tick():
            logger.info("node_gone node=%d", peer.node_id)
            self._calls.give_up_on(peer.token)
            if peer.node_id < self.layout.replicas or not peer.is_leaving:
                self._missing_since[peer.node_id] = read_wall_ms()

    async def _report_news(self) -> None:
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            await self._send_heartbeat()

    async def _send_heartbeat(self) -> None:
        self._direct_replicas()
        heartbeat = self._describe()
        news = heartbeat.without_routine()
        if news != self._last_news or not self._is_untroubled:
            self._last_news = news
            self.idling.note_work()
            heartbeat = replace(heartbeat, may_idle=False)
        if heartbeat.may_idle and self._peers.may_idle:
            self.idling.begin()
        else:
            self.idling.end()
        self._keepalive.note_heartbeat()
        await self._connection.publish(HEARTBEAT_SUBJECT, heartbeats.encode_heartbeat(heartbeat))

    @property
    def _is_untroubled(self) -> bool:
        """Whether nothing is missing that this node would have to watch closely."""
        has_all_nodes = self._missing_since.keys().isdisjoint(range(self.layout.replicas))
        has_all_logs = all(replica.watch.has_read_all for replica in self.replicas.values())
        has_all_leaders = len(self._leadership.leaders) == len(self.replicas)
        return self.is_ready and has_all_nodes and has_all_logs and has_all_leaders and not self._peers.has_overdue

    def _hear(self, message: bytes, _: str) -> None:
        heartbeat = heartbeats.decode_heartbeat(message)
        if heartbeat.node_id == self.layout.node_id:
            return
        if not heartbeat.may_idle:
            self.idling.end()
        self.hear_of_owner(heartbeat.replaced_by)
        if heartbeat.data.has_diverged and self.has_read_logs and not self._data.is_founder:
            self.hear_of_divergence()
        self.freeze.follow(heartbeat.freeze)
        self._time.hear(heartbeat.node_id, heartbeat.wall_ms)
        self._missing_since.pop(heartbeat.node_id, None)
        if heartbeat.view:
            has_active_view = heartbeat.view.is_active
        else:
            has_active_view = heartbeat.node_id == EARLIER_VIEW_NODE
        if has_active_view:
            self.tracing.follow(heartbeat.tracing)
        previous = self._peers.hear(heartbeat)
        if previous is None or previous.token != heartbeat.token:
            logger.info("node_seen node=%d version=%s", heartbeat.node_id, heartbeat.version)
            if previous is not None:
                self._calls.give_up_on(previous.token)
        if previous is None or _news_in(previous) != _news_in(heartbeat):
            self._direct_replicas()

    def _direct_replicas(self) -> None:
        nodes = [self._describe(), *self._peers.alive.values()]
        for node in nodes:
            self._upgraded.note(self.layout.first_node + node.node_id, node.max_format, is_serving=node.is_whole)
        leadership = Leadership(self.layout, nodes)
        self._leadership = leadership
        self._postpone_partitions()
        self.ready_jobs.served_at_leaders = {
            partition: node.served_jobs for partition, node in leadership.leaders.items()
        }
        self.ready_jobs.kept_by_peers = frozenset().union(*(peer.kept_jobs for peer in self._peers.alive.values()))
        self.growth.aim_for(leadership.common_partitions if self._is_settled else 0)
        is_paused = self._pauses_appends or any(peer.pauses_appends for peer in self._peers.alive.values())
        self._succession.direct(leadership, is_settled=self._is_settled, is_paused=is_paused)

    # The logs ---------------------------------------------------------------------------------------------------------

    def _list_needed(self) -> list[ClusterReplica]:
        return [replica for replica in self.replicas.values() if replica.id not in self.postponed_partitions]

    def _postpone_partitions(self) -> None:
        """A new log needs all log servers. Its partition stays postponed until it works, so the node stays ready."""
        first = self.replicas[self.first_replica.id]
        lacks_server = first.is_current and bool(first.log.missing_servers)
        for replica in self.replicas.values():
            if replica.id <= self.growth.recorded or (replica.is_current and replica.id in self._leadership.leaders):
                self.postponed_partitions.discard(replica.id)
            elif lacks_server and replica.watch.has_answered and replica.log.end is None:
                self.postponed_partitions.add(replica.id)

    async def _check_logs(self) -> None:
        await self._link.has_joined.wait()
        await create_first_logs(self._folder, self.replicas.values(), self._peers)
        self._data.is_founder = False
        self._replicas_may_run.set()
        while True:
            asked_at = read_wall_ms()
            await self._checks.check_all(is_settled=self._is_settled)
            if self._server is not None:
                await self._server.check([replica.log for replica in self._list_needed()])
            if self.is_ready and all(replica.watch.has_read_all for replica in self._list_needed()):
                self._data.note_complete(asked_at)
            await self.idling.pause(CHECK_SECONDS if self.is_ready else TICK_SECONDS, _IDLE_CHECK_TICKS)

    async def _salvage(self, _: Query) -> HttpResponse:
        return await salvage_logs(self.replicas, list(self._peers.alive.values()), self._leadership)


def _news_in(node: Heartbeat) -> list[int]:
    """Return what this node must act on before its next tick."""
    return [node.pauses_appends, *(replica.term for replica in node.replicas.values())]
