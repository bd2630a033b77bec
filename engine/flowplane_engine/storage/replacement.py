"""The mark of a folder whose cluster runs elsewhere now. No restore or rollback removes it."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.backup_location import parse_owner
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.file_errors import read_unless_lost
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from pathlib import Path

logger = logging.getLogger(__name__)

_FILE: Final = "replaced-by"


def mark_replaced(folder: Path, owner: int) -> None:
    """Record the placement that runs now. The node must stop even if its disk is full."""
    try:
        write_durably(folder / _FILE, b"%d\n" % owner)
    except OSError as error:
        logger.error("replacement_not_stored reason=%s", error.strerror)


def check_not_replaced(folder: Path, placement: int | None) -> None:
    """Raise `CannotRun` if the folder has the mark of a higher placement."""
    if placement is not None and (owner := parse_owner(read_unless_lost(folder / _FILE)) or 0) > placement:
        raise explain_replacement(owner)


def explain_replacement(owner: int) -> CannotRun:
    """Return the reason for the node's exit."""
    return CannotRun(Problem.REPLACED, f"The cluster runs elsewhere, as placement {owner}. The data here is kept.")
