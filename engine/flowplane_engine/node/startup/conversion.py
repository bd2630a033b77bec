"""Converts a single node's data into the data of a cluster's node 0, before that node starts.

Design: docs/design/log.md#from-one-node-to-several
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import asynccontextmanager
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.node.backup.erasures import ErasureCopy
from flowplane_engine.node.partitions.capacity import Capacity
from flowplane_engine.node.partitions.entries import EntryStore
from flowplane_engine.node.partitions.event_log import EventLog
from flowplane_engine.node.partitions.single import SingleNode
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.node.view_host.resource_use import ResourceMeter
from flowplane_engine.node.view_host.view_child import Services, ViewChild
from flowplane_engine.protocol.history import ORIGINALS
from flowplane_engine.protocol.roles import Generation
from flowplane_engine.storage.conversion import Conversion
from flowplane_engine.storage.disk import DataDisk
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.support.clock import EngineClock, read_wall_ms
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import sync, sync_tree

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from flowplane_engine.node.settings import Settings
    from flowplane_engine.protocol.messages import Stored
    from flowplane_engine.storage.layout import Layout
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)

_POLL_SECONDS: Final = 0.05
# Each of the view's two files takes an extra start if it is damaged, and the resulting gaps take two more.
_VIEW_STARTS: Final = 6


class _IdleNode(SingleNode):
    """Leads no partition, so that its logs stand still."""

    @property
    def is_ready(self) -> bool:
        return True

    @asynccontextmanager
    async def loaded(self) -> AsyncIterator[None]:
        try:
            with self._explaining_damage():
                await self._load()
                yield
        finally:
            for replica in self.replicas.values():
                replica.forget()
            await self._logs.close()


async def convert(versions: DataVersions, settings: Settings, single: Layout, cluster: Layout) -> None:
    """Move all that only the log server has into snapshots and the view's files, and set its log aside.

    Raises:
        CannotRun, OSError: the data is still the single node's.
    """
    logger.info("conversion_begun")
    data = settings.data
    folder = DataFolder(data, single)
    folder.open()
    try:
        try:
            await _drain(folder, versions, settings)
        except PagesFailed:
            # The next load rebuilds a damaged page file.
            await _drain(folder, versions, settings)
    except (LogUnavailable, RequestFailed) as error:
        raise CannotRun(Problem.LOG_SERVER_FAILED, f"The single node's log cannot be read: {error}.") from error
    # The other nodes copy these files, and exports keep naming the cluster by this folder.
    Generation(versions.current.name, read_wall_ms(), read_wall_ms(), str(data.resolve())).write(data)
    folder.mark_proven()
    folder.raise_format(cluster.format)
    Conversion(data).begin(single, cluster)
    logger.info("conversion_waits_for_nodes")


async def _drain(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    disk = DataDisk(folder.path, settings.disk_reserve_bytes)
    capacity = Capacity(disk, settings.memory_limit_bytes, settings.memory_size_bytes)
    node = _IdleNode(folder, PrivateLogServer(folder.log), capacity, EngineClock())
    async with node.loaded():
        await _update_view(node, versions, settings)
        for replica in node.replicas.values():
            if position := replica.log.last_position:
                folder.last_records[replica.id].advance(position)
                replica.snapshots.save(position, replica.partition.engine.list_tables)
                replica.paging.close_at(position, 0)
    sync(folder.path / "position")
    for original in ORIGINALS.values():
        if (folder.path / original).exists():
            sync_tree((folder.path / original).parent)


async def _update_view(node: _IdleNode, versions: DataVersions, settings: Settings) -> None:
    """Run the view as a standby, which keeps the exports' journals, but neither sends nor reads its sources."""
    entries = EntryStore(node, settings.sealing_keys.cipher, settings.data)
    events = EventLog(node, waits_for_archive=False)
    has_history = settings.has_view and any((await node.find_each_end()).values())
    if not has_history and not (await events.refresh()).last and not (await entries.read_head()).last:
        return
    resources = ResourceMeter(node, settings.data)
    erasures = ErasureCopy(settings, versions)
    services = Services(resources, lambda _: _refuse_command, entries, events, erasures)
    child = ViewChild(node, settings, versions.current, services)
    has_gap = False
    for _ in range(_VIEW_STARTS):
        # Only an active view goes on without records that were gone already.
        child.is_active = has_gap
        head = await events.refresh()
        stored = await _run_view(child, head.last)
        if stored is not None:
            if not has_gap and not stored.needs_copy:
                return
            has_gap = stored.needs_copy
    # A view replaces damaged files by itself, so damage is not why it fails each time.
    message = "The history keeps failing before it has read the single node's log. The data is still the single node's."
    raise CannotRun(Problem.LACKS_RESOURCES, message)


async def _run_view(child: ViewChild, last_event: int) -> Stored | None:
    """Return the view's report once it has read what it can, or None if it has failed."""
    running = asyncio.create_task(child.run(0))
    try:
        while not running.done():
            stored = child.stored
            if stored.state == "no_space" or stored.lacks_events:
                raise CannotRun(
                    Problem.DISK_FULL, "The history has no room for the single node's log. Enlarge the disk."
                )
            has_all = stored.state == "current" and not child.unviewed_records and stored.event_position >= last_event
            if has_all or stored.needs_copy:
                return stored
            await asyncio.sleep(_POLL_SECONDS)
        return None
    finally:
        child.stop()
        await asyncio.gather(running, return_exceptions=True)


async def _refuse_command(_: bytes) -> HttpResponse:
    return HttpResponse(HTTPStatus.SERVICE_UNAVAILABLE, b"{}")
