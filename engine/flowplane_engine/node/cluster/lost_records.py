"""The state that a node keeps when a partition's log has lost records, and how the log continues from it."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.recovery import mark_salvaged_outboxes
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.tables.snapshot_rows import Tables, read_tables
from flowplane_engine.storage.continuation import SKIPPED_POSITIONS
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.storage.salvage import count_lost_keys
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Callable, Container

    from flowplane_engine.storage.log.replicated import ReplicatedLog
    from flowplane_engine.storage.snapshots import SnapshotFolder

logger = logging.getLogger(__name__)

_CHECK_SECONDS: Final = 0.5


class KeptState:
    """What this node knows of a partition beyond its log.

    The file is not among the ordinary snapshots: a leader's state may include a batch that was never acknowledged.

    Attributes:
        position: how far the kept state goes; None while the log is not known to lack anything.
    """

    def __init__(self, files: SnapshotFolder, snapshots: SnapshotFolder, log: ReplicatedLog) -> None:
        self.position: int | None = None
        self._files = files
        self._snapshots = snapshots
        self._log = log
        self._state: Callable[[], Tables] | None = None
        self._salvaging = asyncio.Lock()

    def keep(self, engine: Engine) -> None:
        """Save the state in memory, unless a file from before a restart goes further. The engine must not change."""
        position = self._log.last_position
        earlier = None
        # Memory may have the only copy, so no error may end the node here.
        with suppress(OSError):
            earlier = self._files.load_newest()
        if earlier is not None and earlier.position > position:
            self.position = earlier.position
            self._state = partial(read_tables, earlier.state)
            return
        self.position = position
        self._state = engine.list_tables
        try:
            self._files.save(position, self._state)
        except OSError as error:
            logger.error("kept_state_not_saved partition=%d reason=%s", self._log.partition, describe_failure(error))

    async def wait_until_resolved(self, is_stopping: Callable[[], bool]) -> None:
        """Return once the log has its records back, or continues from some node's kept state."""
        while not is_stopping():
            await asyncio.sleep(_CHECK_SECONDS)
            with suppress(LogUnavailable):
                async with self._salvaging:
                    if await self._log.has_last_record():
                        logger.info("log_continues partition=%d", self._log.partition)
                        self.position = None
                        self._state = None
                        return

    async def salvage(self, highest_position: int, own_cell: Container[int]) -> None:
        """Replace the log with an empty one that follows the kept state. Safe to repeat.

        Raises:
            LogUnavailable, OSError: it was not done.
        """
        async with self._salvaging:
            # Another node may have salvaged the log a moment ago, from a state that goes further.
            if self.position is None or await self._log.has_last_record():
                return
            known = max(highest_position, await self._log.find_end())
            assert self._state is not None
            state = partial(_skip_lost_numbers, self._state, count_lost_keys(known - self.position), own_cell)
            # No node, even one that is down now, may take its own state for the new one.
            position = known + SKIPPED_POSITIONS
            # First the snapshot: if the node dies now, it finds the log too short again, and keeps this state.
            self._snapshots.save(position, state)
            self.position = position
            self._state = state
            self._log.continue_after(position)
            await self._log.start(replaces=True)
            logger.warning("log_salvaged partition=%d position=%d", self._log.partition, position)


def _skip_lost_numbers(list_tables: Callable[[], Tables], keys: int, own_cell: Container[int]) -> Tables:
    tables = list_tables()
    tables.last_key += keys
    mark_salvaged_outboxes({row.partition: row for row in tables.other_partitions}, own_cell)
    return tables
