"""Locks the data folder at startup and prepares its data for a restore, upgrade, conversion or rollback."""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import TYPE_CHECKING

from flowplane_engine import __version__
from flowplane_engine.protocol.connectors import AGENTS_OFF_BY_DEFAULT, OFF_BY_DEFAULT
from flowplane_engine.protocol.entries import Mark
from flowplane_engine.protocol.roles import EARLIER_VIEW_NODE, Generation
from flowplane_engine.storage.continuation import FOUND_EMPTY_FILE, Continuation
from flowplane_engine.storage.conversion import Conversion
from flowplane_engine.storage.folder import explaining_errors
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.rebuilds import Rebuilds
from flowplane_engine.storage.replacement import check_not_replaced
from flowplane_engine.storage.usage import write_inherited
from flowplane_engine.storage.versions import DataVersions, Origin
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


def open_data(folder: DataFolder, settings: Settings) -> None:
    """Prepare the folder for the node. If this is killed at any point, the next run reaches the same result.

    Raises:
        CannotRun: it cannot be done. No data was lost.
    """
    versions = DataVersions(folder.path)
    with explaining_errors(folder.path):
        folder.lock()
        check_not_replaced(folder.path, settings.placement)
        versions.recover()
        if settings.layout.is_cluster:
            _prepare_or_rebuild(folder, versions, settings)
        else:
            _prepare(folder, versions, settings)


def _prepare_or_rebuild(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    rebuilds = Rebuilds(folder.path, settings.disk_reserve_bytes)
    damage = None
    try:
        _prepare(folder, versions, settings)
    except CannotRun as error:
        if error.problem is not Problem.DATA_DAMAGED:
            raise
        logger.error("replica_damaged reason=%s", error)
        damage = error
    if damage is None and not rebuilds.is_requested:
        return
    from flowplane_engine.node.startup.rebuilding import begin_rebuild  # noqa: PLC0415

    obstacle = begin_rebuild(folder, settings, rebuilds)
    if not obstacle:
        _prepare(folder, versions, settings)
    elif damage is not None:
        raise CannotRun(Problem.DATA_DAMAGED, f"{damage} The node does not rebuild its data now, because {obstacle}.")
    else:
        # The others may need whatever this node can still read.
        rebuilds.withdraw_request()


def _prepare(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    # In a cluster the other nodes have the data, and this node copies it.
    if settings.requires_data and not settings.layout.is_cluster and not versions.was_opened:
        _begin_lost_cell(folder, versions, settings)
    elif not settings.requires_data and (folder.path / FOUND_EMPTY_FILE).exists():
        (folder.path / FOUND_EMPTY_FILE).unlink()
    if settings.origin is not None and settings.origin.timeline and not settings.requires_data:
        _forget_unreadable_origin(folder, versions)
    if versions.is_empty:
        # The choice is stored, because the option may be lost later, as when a cluster is adopted.
        are_connectors_off = not settings.runs_connectors and not settings.is_test
    else:
        are_connectors_off = versions.current.is_before("1.7.0")
    if are_connectors_off:
        write_durably(folder.path / OFF_BY_DEFAULT, b"")
    if not versions.is_empty and versions.current.is_before("1.10.0"):
        write_durably(folder.path / AGENTS_OFF_BY_DEFAULT, b"")
    if settings.is_new_cell and settings.origin is not None and versions.is_empty:
        _join_timeline(versions, settings.origin)
    if settings.origin is not None and not versions.current.is_same_data(settings.origin):
        _change_data(versions, settings, settings.origin)
    _undo_unwanted_conversion(folder)
    if versions.current.release != __version__:
        _change_release(folder, versions, settings)
    if settings.is_from_single_node:
        _convert(folder, versions, settings)
    folder.open()
    if (decision := Continuation(folder.path).read_decision()) is not None:
        from flowplane_engine.node.startup.continuation import prepare_continuation  # noqa: PLC0415

        prepare_continuation(folder, versions, settings, decision)
    if not folder.layout.is_cluster and Continuation(folder.path).is_prepared:
        from flowplane_engine.node.startup.continuation import create_single_logs  # noqa: PLC0415

        create_single_logs(folder, settings)


def _begin_lost_cell(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    """Start without serving, so that a person can let the cell continue instead of restoring all cells."""
    if settings.layout.cells == 1:
        message = f"The folder {folder.path} is empty. Reattach its volume, or restore without --require-data."
        raise CannotRun(Problem.DATA_DAMAGED, message)
    write_durably(folder.path / FOUND_EMPTY_FILE, b"")
    if settings.origin is not None:
        _join_timeline(versions, settings.origin)


def _join_timeline(versions: DataVersions, origin: Origin) -> None:
    """Begin with empty data on the cluster's timeline. Its backup has nothing for this cell, and may be deleted."""
    empty = versions.make_scratch_folder()
    write_inherited(empty, origin.timeline, [])
    origin.write(empty)
    versions.switch_to(empty)


def _undo_unwanted_conversion(folder: DataFolder) -> None:
    """Undo a conversion that the settings no longer ask for. An interrupted one is undone too, and begins again."""
    conversion = Conversion(folder.path)
    if conversion.step == "waiting":
        found = Layout.read(folder.path)
        if not found.is_cluster or found.original != folder.layout.original:
            conversion.undo()
            logger.info("conversion_undone")


def _convert(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    """Convert a single node's data if only the number of log servers differs.

    `DataFolder.open` refuses any other difference.
    """
    folder.check_format()
    found = Layout.read(folder.path)
    converted = replace(found, replicas=folder.layout.replicas)
    if not found.is_cluster and converted.original == folder.layout.original:
        import uvloop  # noqa: PLC0415

        from flowplane_engine.node.startup.conversion import convert  # noqa: PLC0415

        uvloop.run(convert(versions, settings, found, converted))


def _forget_unreadable_origin(folder: DataFolder, versions: DataVersions) -> None:
    """Treat data without a readable origin and format as timeline 0, so that a restore moves it to `previous/`.

    With only one of them damaged the rest may be fine, and restore options that were left set must not replace it.
    """
    try:
        _ = versions.current
    except CannotRun:
        if folder.has_damaged_format:
            Origin().write(folder.path)


def _change_data(versions: DataVersions, settings: Settings, requested: Origin) -> None:
    if kept := versions.find_previous(requested):
        versions.switch_to(kept[0])
        logger.info("previous_data_taken epoch=%d", requested.timeline)
    elif versions.is_past(requested):
        current = versions.current
        raise CannotRun(
            Problem.DATA_NOT_KEPT,
            f"The data in {settings.data} is on timeline {current.timeline}, from the backup {current.backup}. The "
            "requested data is not kept there, and a restore needs a higher --data-epoch.",
        )
    else:
        # These are imported late, because an ordinary start loads them while the log server starts.
        import uvloop  # noqa: PLC0415

        from flowplane_engine.node.backup.restoring import restore  # noqa: PLC0415
        from flowplane_engine.node.startup.arrival import arriving  # noqa: PLC0415

        if settings.prefetch is not None and versions.is_empty:
            # This node is the target of a move.
            with arriving(settings) as on_prefetched:
                uvloop.run(restore(versions, settings, requested, on_prefetched))
        else:
            uvloop.run(restore(versions, settings, requested))


def _change_release(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    current = versions.current
    # One cell must not go back to a copy alone, because the others would keep what it has sent them since.
    has_other_cells = folder.layout.cells > 1
    if current.is_of_later_release:
        # Once the later release has served, only its data has all acknowledged commands. The copy is the last resort.
        copies = [copy for copy in versions.find_previous(current) if not Origin.read(copy).is_of_later_release]
        if copies and not has_other_cells and (folder.is_unproven or folder.has_later_format):
            versions.switch_to(copies[0])
            logger.info("copy_from_before_taken release=%s", current.release)
        folder.check_format()
    elif not versions.is_empty and not folder.layout.is_cluster and not has_other_cells:
        # A cluster keeps no copy: a log server that went back to one would forget its votes and acknowledgements.
        folder.check_layout()
        versions.keep_copy(settings.disk_reserve_bytes)
        folder.mark_unproven()
        logger.info("copy_kept release=%s", current.release)
    if current.is_before("1.7.0") and Mark.read(folder.path) is not None:
        # Such a release changes settings only in this folder, so the log servers' copy may be outdated.
        Mark().write(folder.path)
    if current.is_before("1.7.0") and settings.has_view and not versions.is_empty:
        Generation.delete(folder.path)
        if folder.layout.node_id == EARLIER_VIEW_NODE:
            if folder.layout.is_cluster:
                name = str(folder.path.resolve())
            else:
                name = ""
            Generation(current.name, read_wall_ms(), read_wall_ms(), name).write(folder.path)
    replace(current, release=__version__).write(folder.path)
