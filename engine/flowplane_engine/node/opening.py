"""Takes the data folder at a start, and puts the wanted data in place: after a restore, an upgrade, or going back."""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import TYPE_CHECKING

from flowplane_engine import __version__
from flowplane_engine.node.folder import explaining_errors
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.versions import DataVersions, Origin

if TYPE_CHECKING:
    from flowplane_engine.node.folder import DataFolder
    from flowplane_engine.node.settings import Settings

logger = logging.getLogger(__name__)


def open_data(folder: DataFolder, settings: Settings) -> None:
    """Make the folder ready for the node. Killed anywhere, this comes to the same end the next time.

    Raises:
        CannotRun: it cannot be done. No data was lost.
    """
    versions = DataVersions(folder.path)
    with explaining_errors(folder.path):
        folder.lock()
        versions.recover()
        if settings.requires_data and not versions.was_opened:
            message = f"The folder {folder.path} is empty. Bring its volume back, or restore without --require-data."
            raise CannotRun(Problem.DATA_DAMAGED, message)
        if settings.origin is not None and not versions.present.is_same_data(settings.origin):
            _change_data(versions, settings, settings.origin)
        if versions.present.release != __version__:
            _change_release(folder, versions, settings)
        folder.open()


def _change_data(versions: DataVersions, settings: Settings, wanted: Origin) -> None:
    if kept := versions.find_previous(wanted):
        versions.switch_to(kept[0])
        logger.info("previous_data_taken epoch=%d", wanted.epoch)
    elif versions.is_past(wanted):
        present = versions.present
        raise CannotRun(
            Problem.DATA_NOT_KEPT,
            f"The data in {settings.data} has epoch {present.epoch}, from the backup {present.backup}. The data that "
            "is asked for is not kept there, and a restore needs a higher --data-epoch.",
        )
    else:
        # An ordinary start loads these while the log server starts.
        import uvloop  # noqa: PLC0415

        from flowplane_engine.backup.restoring import restore  # noqa: PLC0415

        uvloop.run(restore(versions, settings, wanted))


def _change_release(folder: DataFolder, versions: DataVersions, settings: Settings) -> None:
    present = versions.present
    if present.is_of_later_release:
        # Once the later release has served, only its data has all that clients were told. The copy is the last resort.
        copies = [copy for copy in versions.find_previous(present) if not Origin.read(copy).is_of_later_release]
        if copies and (folder.is_unproven or folder.has_later_format):
            versions.switch_to(copies[0])
            logger.info("copy_from_before_taken release=%s", present.release)
        folder.check_format()
    elif not versions.is_empty:
        versions.keep_copy(settings.disk_reserve_bytes)
        folder.mark_unproven()
        logger.info("copy_kept release=%s", present.release)
    replace(present, release=__version__).write(folder.path)
