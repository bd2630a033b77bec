"""The node process: its client and management servers, and its shutdown."""

from __future__ import annotations

import asyncio
import logging
import signal
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.state.listings import count_user_tasks
from flowplane_engine.node.audit.access_routes import AccessRoutes
from flowplane_engine.node.audit.access_sharing import AccessSharing
from flowplane_engine.node.audit.change_journal import ChangeJournal
from flowplane_engine.node.audit.lease_guard import guard_server
from flowplane_engine.node.backup.archiving import Archiver
from flowplane_engine.node.backup.cell_archive import CellArchive
from flowplane_engine.node.backup.erasures import ErasureCopy, needs_peer_erasures
from flowplane_engine.node.backup.routes import BackupRoutes
from flowplane_engine.node.backup.view_data import ViewData
from flowplane_engine.node.backup.writer import BackupWriter
from flowplane_engine.node.gateway.access.audiences import Audiences
from flowplane_engine.node.gateway.access.basic import BasicAccess
from flowplane_engine.node.gateway.access.kept_tokens import KeptTokens
from flowplane_engine.node.gateway.access.revocations import Revocations
from flowplane_engine.node.gateway.access.token_exchange import TokenExchange
from flowplane_engine.node.gateway.commands import serve_node
from flowplane_engine.node.gateway.methods import methods
from flowplane_engine.node.management_server import ManagementServer
from flowplane_engine.node.monitoring.load_meter import LoadMeter
from flowplane_engine.node.monitoring.room import NodeRoom
from flowplane_engine.node.monitoring.status import NodeStatus
from flowplane_engine.node.moves.client_port import GRACE_SECONDS, ClientPort
from flowplane_engine.node.moves.fence import Fence
from flowplane_engine.node.moves.freeze_keeper import FreezeKeeper
from flowplane_engine.node.partitions.capacity import Capacity
from flowplane_engine.node.partitions.entries import EntryStore
from flowplane_engine.node.partitions.event_log import EventLog
from flowplane_engine.node.partitions.garbage import collect_regularly
from flowplane_engine.node.partitions.single import SingleNode
from flowplane_engine.node.rest import RestService
from flowplane_engine.node.rest.history_deletions import serve_history_deletions
from flowplane_engine.node.routes.camunda7_routes import Camunda7Routes
from flowplane_engine.node.routes.client_routes import list_client_routes
from flowplane_engine.node.routes.control_routes import ControlRoutes
from flowplane_engine.node.routes.inbound_routes import InboundRoutes
from flowplane_engine.node.routes.load_reports import LoadReports
from flowplane_engine.node.routes.view_routes import ViewRoutes
from flowplane_engine.node.server import RpcServer
from flowplane_engine.node.server.http import HttpService
from flowplane_engine.node.sleep.dozing import Dozer, WatchedParts
from flowplane_engine.node.sleep.sleeping import Sleeper
from flowplane_engine.node.view_host.backup_source import BackupSource
from flowplane_engine.node.view_host.connector_support import warn_while_off
from flowplane_engine.node.view_host.host import ViewHost
from flowplane_engine.node.view_host.key_rotation import KeyRotation
from flowplane_engine.node.view_host.manual_steps import serve_manual_steps
from flowplane_engine.node.view_host.purges import Purges
from flowplane_engine.node.view_host.resource_use import ResourceMeter
from flowplane_engine.node.view_host.restored_attachments import hold_downloads
from flowplane_engine.node.view_host.start_throttle import StartThrottle
from flowplane_engine.node.view_host.task_work import serve_task_work
from flowplane_engine.node.view_host.view_child import Services
from flowplane_engine.node.view_host.view_keeper import ViewKeeper
from flowplane_engine.storage.disk import DataDisk
from flowplane_engine.storage.known_states import KnownStates
from flowplane_engine.storage.log.program import warn_if_outdated
from flowplane_engine.storage.versions import DataVersions
from flowplane_engine.support.clock import EngineClock
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.exchange.joining import CellExchange
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.node.sleep.handover import Bedtime
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.log.server import PrivateLogServer

logger = logging.getLogger(__name__)

_CUT_OFF_CHECK_SECONDS: Final = 3.0
_SIGNAL_SECONDS: Final = 0.005
_STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)


class NodeParts(NamedTuple):
    """What runs in a node's process."""

    node: Node
    server: RpcServer
    management: ManagementServer
    view: ViewHost
    keeper: ViewKeeper
    erasures: ErasureCopy
    archiver: Archiver
    backups: BackupRoutes
    freeze: FreezeKeeper
    fence: Fence
    sharing: AccessSharing
    exchange: CellExchange | None
    rotation: KeyRotation
    meter: LoadMeter
    sleeper: Sleeper | None


async def serve(settings: Settings, folder: DataFolder, log_server: PrivateLogServer | None) -> Bedtime | None:
    """Run the node until SIGTERM or SIGINT, or until it sleeps. A single node's log server is starting already.

    Raises:
        CannotRun: it cannot start, or its data cannot be read.
    """
    parts = connect_parts(settings, folder, log_server, EngineClock())
    received: list[int] = []
    await run_parts(parts, settings, lambda: watch_signals(received.append))
    if parts.sleeper is None or parts.sleeper.bedtime is None:
        return None
    # A stop must win over a sleep. From here on a signal ends the process, and the loop hands over any earlier one.
    for number in _STOP_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    # A stalled loop runs a due timer before it reads its signals, so this takes two pauses.
    await asyncio.sleep(_SIGNAL_SECONDS)
    await asyncio.sleep(_SIGNAL_SECONDS)
    return None if received else parts.sleeper.bedtime


def connect_parts(
    settings: Settings,
    folder: DataFolder,
    log_server: PrivateLogServer | None,
    clock: EngineClock,
    server_class: type[RpcServer] = RpcServer,
) -> NodeParts:
    """Build a node. Only a single one uses the clock: a cluster agrees on its time."""
    versions = DataVersions(folder.path)
    node = _make_node(settings, folder, versions, log_server, clock)
    cells = _join_cells(node, settings, folder, versions)
    entries = EntryStore(node, settings.sealing_keys.cipher, folder.path)
    interval = settings.archive_interval_seconds
    revocations = Revocations(folder.path)
    audiences = Audiences((settings.audience, *settings.earlier_audiences), revocations)
    journal = ChangeJournal(folder.path)
    verifier = _make_verifier(settings, revocations)
    throttle = StartThrottle(node)
    commands = serve_node(node, throttle)
    authorize = verifier.authorize if verifier else None
    resources = ResourceMeter(node, folder.path)
    events = EventLog(node, waits_for_archive=bool(interval))
    purges = Purges(node, events, entries, commands, RestService(commands, node).route)
    task_work = serve_task_work(commands, purges.route)
    erasures = ErasureCopy(settings, versions)
    keeper = ViewKeeper(
        node,
        settings,
        versions,
        Services(resources, serve_manual_steps(commands, task_work), entries, events, erasures),
    )
    throttle.find_lag_seconds = keeper.find_lag_seconds
    view = ViewHost(node, keeper, events, has_view=settings.has_view, audiences=audiences)
    meter = LoadMeter(node, folder.path, commands.times, keeper, view.presence if settings.has_view else None)
    view_data = ViewData(node, entries, events, BackupSource(node, keeper))
    archive = CellArchive(node, versions, settings, view_data, erasures)
    writer = BackupWriter(archive)
    archiver = Archiver(archive, writer, interval)
    backups = BackupRoutes(node, writer, versions, settings)
    ask_view = None
    if settings.has_view:
        ask_view = view.request
        commands = serve_history_deletions(replace(commands, note_worker=view.presence.waiting), view.request)
        commands = hold_downloads(commands, view.request, erasures.may_be_undone)
    commands = warn_while_off(commands, view.runs_connector)
    rest = RestService(
        commands,
        node,
        authorize,
        ask_view,
        is_test=settings.is_test,
        list_audiences=audiences.list_accepted,
        count_tasks=lambda: node.layout.cells * sum(map(count_user_tasks, node.list_states())),
    )
    camunda7 = Camunda7Routes(node, commands, ask_view, view.presence, verifier, journal, otherwise=rest.route)
    http = ViewRoutes(
        view,
        ControlRoutes(node, resources, commands, view.runs_connector, ask_view, LoadReports(node, meter.load)),
        node,
        verifier.read_scopes if verifier else None,
        find_archived_ends=archiver.find_archived_ends,
        otherwise=InboundRoutes(view.ask_webhook, camunda7.route).route,
    )
    service: HttpService = http.route
    calls = methods(commands, node, authorize)
    tokens = KeptTokens(folder.path)
    basic = None
    if verifier:
        service = journal.watch(service, verifier.read_scopes, list_client_routes())
        calls = journal.watch_calls(calls, verifier.read_scopes)
        exchange = TokenExchange(settings.token_url, settings.audience, verifier, tokens, settings.tls_certificate)
        basic = BasicAccess(service, verifier, exchange)
        service = basic.route
    server = server_class(calls, service, identify=basic.identify if basic else None)
    access = AccessRoutes(revocations, verifier, basic, server, journal)
    sharing = AccessSharing(node, revocations, tokens, journal, access, commands)
    if verifier and sharing.has_peers:
        guard_server(server, sharing.lease, verifier)
    fence = Fence(node, settings)
    archive.on_replaced = fence.ask_now
    port = ClientPort(server, node, settings)
    freeze = FreezeKeeper(node, port, keeper, settings)
    rotation = KeyRotation(node, settings.sealing_keys, entries, keeper.child)
    room = NodeRoom(node, resources, keeper.child, server.admission)
    status = NodeStatus(node, versions, archiver, view, freeze, access, rotation, meter, room)
    sleeper = None
    if isinstance(node, SingleNode) and cells is None and not settings.is_test:
        watched = WatchedParts(node, server, verifier, view, keeper, archiver, rotation)
        sleeper = Sleeper(Dozer(watched, folder.path), port, access, settings)
        status.describe_sleep = sleeper.describe
        http.explain_sleep = sleeper.explain
    management = ManagementServer(
        [
            *(sleeper.routes if sleeper else ()),
            *status.routes,
            *backups.routes,
            *freeze.routes,
            *access.routes,
            *node.routes,
        ]
    )
    return NodeParts(
        node,
        server,
        management,
        view,
        keeper,
        erasures,
        archiver,
        backups,
        freeze,
        fence,
        sharing,
        cells,
        rotation,
        meter,
        sleeper,
    )


async def run_parts(parts: NodeParts, settings: Settings, watch_stop: Callable[[], asyncio.Event]) -> None:
    """Run a node until the event of `watch_stop` is set. Raises `CannotRun`."""
    node, server, management, view, keeper, erasures, archiver, backups, freeze, fence, sharing, exchange, *_ = parts
    await fence.start()
    await management.start(settings.management)
    await freeze.start()
    if settings.layout.has_log_server and not settings.is_test:
        warn_if_outdated()
    running = asyncio.create_task(node.run())
    listening = asyncio.create_task(freeze.run())
    fencing = asyncio.create_task(fence.run())
    linking = [asyncio.create_task(exchange.run())] if exchange else []
    stopped = watch_stop()
    sleeping = []
    if parts.sleeper:
        parts.sleeper.stop_node = stopped.set
        sleeping.append(asyncio.create_task(parts.sleeper.run()))
    for task in (running, listening, fencing, *linking, *sleeping):
        task.add_done_callback(lambda _: stopped.set())
    archiver.start()
    releasing = asyncio.create_task(_release_clients_when_cut_off(node, server))
    viewing = asyncio.create_task(view.run())
    telling = asyncio.create_task(sharing.run())
    rotating = asyncio.create_task(parts.rotation.run())
    measuring = asyncio.create_task(parts.meter.run())
    collecting = asyncio.create_task(collect_regularly(lambda: node.is_dozing))
    copying = asyncio.create_task(erasures.run(lambda: keeper.child.is_active and not node.is_held, node.pause_checks))
    try:
        await stopped.wait()
        for task in (fencing, listening, *linking, *sleeping):
            if task.done():
                task.result()
    finally:
        for task in (listening, fencing, releasing, collecting, rotating, measuring, *sleeping):
            task.cancel()
        if node.replaced_by:
            viewing.cancel()
        node.end_job_waits()
        await server.stop(GRACE_SECONDS)
        viewing.cancel()
        copying.cancel()
        telling.cancel()
        await asyncio.wait([viewing, copying])
        backups.cancel()
        stopping = [archiver.stop(is_for_sleep=bool(parts.sleeper and parts.sleeper.bedtime))]
        if not node.replaced_by:
            stopping.append(erasures.finish())
        await asyncio.gather(*stopping)
        node.stop()
        if node.replaced_by:
            # The other nodes are leaving too, so the last batch may find no log.
            await asyncio.wait([running], timeout=GRACE_SECONDS)
        else:
            await running
        for task in linking:
            task.cancel()
            await asyncio.wait([task])
        management.stop()


def _make_node(
    settings: Settings,
    folder: DataFolder,
    versions: DataVersions,
    log_server: PrivateLogServer | None,
    clock: EngineClock,
) -> Node:
    capacity = Capacity(
        DataDisk(folder.path, settings.disk_reserve_bytes), settings.memory_limit_bytes, settings.memory_size_bytes
    )
    needs_peers = partial(needs_peer_erasures, versions, settings)
    if log_server is not None:
        return SingleNode(folder, log_server, capacity, clock, needs_peer_erasures=needs_peers)
    # Import lazily to save memory on single nodes.
    from flowplane_engine.node.cluster.node import ClusterNode  # noqa: PLC0415

    return ClusterNode(settings, folder, versions.current, capacity, needs_peer_erasures=needs_peers)


def _join_cells(node: Node, settings: Settings, folder: DataFolder, versions: DataVersions) -> CellExchange | None:
    if settings.cells is None:
        return None
    # Import lazily to save memory in clusters of one cell.
    from flowplane_engine.node.exchange.joining import CellExchange  # noqa: PLC0415

    return CellExchange(node, settings.cells, versions.current, KnownStates(folder))


async def _release_clients_when_cut_off(node: Node, server: RpcServer) -> None:
    """Make clients reconnect. They retry on the connection that they have, and a load balancer moves only new ones."""
    while node.layout.is_cluster:
        await node.idling.pause(_CUT_OFF_CHECK_SECONDS)
        if node.is_cut_off:
            server.drain_connections()
            node.ready_jobs.end_current_waits()


def watch_signals(on_signal: Callable[[int], None] = lambda _: None) -> asyncio.Event:
    """Return an event that a stop signal sets."""
    stopped = asyncio.Event()

    def stop(number: int) -> None:
        on_signal(number)
        stopped.set()

    for number in _STOP_SIGNALS:
        asyncio.get_running_loop().add_signal_handler(number, stop, number)
    return stopped


def _make_verifier(settings: Settings, revocations: Revocations) -> TokenVerifier | None:
    """Return the access token check, or None if authentication is off."""
    if settings.token_keys is None:
        return None
    # Import lazily to save memory on nodes without authentication.
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier  # noqa: PLC0415
    from flowplane_engine.node.gateway.access.token_keys import InvalidKeyFile  # noqa: PLC0415

    try:
        return TokenVerifier(settings.token_keys, settings.audience, settings.earlier_audiences, revocations)
    except InvalidKeyFile as error:
        raise CannotRun(Problem.INVALID_SETTING, str(error)) from error
