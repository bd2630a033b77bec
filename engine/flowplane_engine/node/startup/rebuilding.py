"""Sets a replica's damaged files aside before its node starts, so that it joins like a new disk."""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import TYPE_CHECKING

import uvloop

from flowplane_engine import __version__
from flowplane_engine.node.cluster.identity import ClusterIdentity
from flowplane_engine.node.cluster.rebuild_check import RebuildCheck
from flowplane_engine.storage.log.last_record import open_last_records
from flowplane_engine.storage.versions import DataVersions, Origin
from flowplane_engine.support.exit_codes import CannotRun

if TYPE_CHECKING:
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.rebuilds import Rebuilds

logger = logging.getLogger(__name__)


def begin_rebuild(folder: DataFolder, settings: Settings, rebuilds: Rebuilds) -> str:
    """Set the files aside and return "", or return why they stay in place. Raises `OSError`."""
    versions = DataVersions(folder.path)
    try:
        origin = versions.current
    except CannotRun:
        # If this is wrong, the other nodes refuse the connection.
        origin = settings.origin or Origin()
    if obstacle := rebuilds.find_obstacle() or _ask_other_nodes(folder, settings, origin):
        logger.error("replica_not_rebuilt reason=%s", obstacle)
        return obstacle
    versions.replace_damaged(replace(origin, release=__version__))
    logger.warning("replica_rebuild_begun damaged_files=%s", versions.damaged)
    return ""


def _ask_other_nodes(folder: DataFolder, settings: Settings, origin: Origin) -> str:
    assert settings.cluster is not None
    if settings.origin is not None and not origin.is_same_data(settings.origin):
        return "its data is not on the requested timeline"
    records = open_last_records(folder.path / "position", folder.layout.partition_ids)
    positions = {partition: record.position for partition, record in records.items() if not record.is_damaged}
    identity = ClusterIdentity(settings.cluster, folder.layout, origin)
    return uvloop.run(RebuildCheck(settings.cluster.log_servers, folder.layout, identity).find_obstacle(positions))
