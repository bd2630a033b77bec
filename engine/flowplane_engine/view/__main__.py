"""The view process. Its node starts it, with a socket as its standard input."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.messages import EVENTS_FILE, FOLDER, ViewSettings
from flowplane_engine.protocol.roles import Generation
from flowplane_engine.protocol.types import Descriptions
from flowplane_engine.support.redaction import describe_failure, start_logging
from flowplane_engine.view.events.file import EventsDamaged
from flowplane_engine.view.history.tables.database import is_damage
from flowplane_engine.view.settings.damaged_files import set_aside, set_view_aside

if TYPE_CHECKING:
    from flowplane_engine.view.process import ViewProcess

logger = logging.getLogger("flowplane_engine.view")

# Starts wait for a view that lags, so a much lower priority would hand the cluster's share to other programs.
_NICENESS: Final = 1


def load_code() -> type[ViewProcess]:
    """Import the view. What that creates lives as long as the process, so no garbage collection needs to visit it."""
    gc.disable()
    Descriptions.are_kept = False
    from flowplane_engine.view.process import ViewProcess  # noqa: PLC0415

    gc.freeze()
    gc.enable()
    return ViewProcess


def main() -> None:
    """Run until the node closes the socket."""
    settings = msgspec.json.decode(sys.argv[1], type=ViewSettings)
    folder = Path(settings.data) / FOLDER
    start_logging()
    process_class = load_code()
    _give_way_to_node()
    try:
        # Not its parents: if the node's folder was deleted, it must stay so.
        folder.mkdir(mode=0o700, exist_ok=True)
        # A copy, because the node kills a view whose socket has closed, and damage is dealt with after that.
        connection = socket.socket(fileno=os.dup(sys.stdin.fileno()))
        asyncio.run(process_class(settings).run(connection))
    except Exception as error:  # noqa: BLE001 - a traceback may show workflow data
        name = getattr(error, "sqlite_errorname", "")
        logger.error("view_exited code=%s reason=%s", name, describe_failure(error))
        if is_damage(error) and settings.generation:
            Generation.delete(folder.parent)
        if isinstance(error, EventsDamaged):
            kept = set_aside(Path(settings.data, EVENTS_FILE).parent)
            logger.error("events_set_aside reason=file_damaged folder=%s", kept.name)
        elif is_damage(error):
            logger.error("view_set_aside reason=file_damaged folder=%s", set_view_aside(folder.parent).name)
        sys.exit(1)


def _give_way_to_node() -> None:
    os.nice(_NICENESS)
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")


if __name__ == "__main__":
    main()
