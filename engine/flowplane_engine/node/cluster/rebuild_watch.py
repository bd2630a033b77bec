"""A running node's part in a rebuild: it exits for one, and deletes the damaged files after one."""

from __future__ import annotations

import asyncio
import logging
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.errors import LogDamaged
from flowplane_engine.storage.rebuilds import RebuildStatus
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.node.cluster.log_link import LogLink
    from flowplane_engine.storage.rebuilds import Rebuilds
    from flowplane_engine.support.idling import Idling

logger = logging.getLogger(__name__)

_CHECK_SECONDS: Final = 1.0
_RETRY_SECONDS: Final = 5.0


class RebuildWatch:
    """A node with a damaged log server runs on until a rebuild is safe, because its memory may have the only copy.

    Attributes:
        is_rebuilding: the node has set damaged files aside, and has not deleted them yet.
    """

    def __init__(self, rebuilds: Rebuilds, link: LogLink) -> None:
        self.is_rebuilding = rebuilds.is_under_way
        self._rebuilds = rebuilds
        self._link = link
        self._obstacle = ""

    @property
    def has_damage(self) -> bool:
        """Whether this node's log server needs a rebuild."""
        return self._link.server is not None and self._link.server.is_damaged

    def describe(self) -> RebuildStatus:
        """Return this part of the node's status."""
        obstacle = self._obstacle if self.has_damage else ""
        return RebuildStatus(self.is_rebuilding, self._rebuilds.count_recent(), obstacle)

    @contextmanager
    def noting_damage(self) -> Iterator[None]:
        """Tell the next start about damage that ends the node."""
        try:
            yield
        except LogDamaged:
            with suppress(OSError):
                self._rebuilds.request()
            raise

    async def run(self, has_caught_up: Callable[[], bool], idling: Idling) -> None:
        """Run until this is cancelled. Raises `LogDamaged` once the node should exit for a rebuild."""
        while True:
            await idling.pause(_CHECK_SECONDS)
            if self._link.server is not None:
                self._link.server.look_for_damage()
            try:
                if self.has_damage:
                    await self._exit_if_safe()
                elif self.is_rebuilding and has_caught_up():
                    await asyncio.to_thread(self._rebuilds.finish)
                    self.is_rebuilding = False
                    logger.warning("replica_rebuilt")
            except OSError as error:
                logger.error("replica_rebuild_delayed reason=%s", describe_failure(error))
                await asyncio.sleep(_RETRY_SECONDS)

    async def _exit_if_safe(self) -> None:
        obstacle = self._rebuilds.find_obstacle() or await self._link.find_rebuild_obstacle()
        if not obstacle and self.has_damage:
            raise LogDamaged("the log server cannot read its files")
        if obstacle and obstacle != self._obstacle:
            logger.error("replica_not_rebuilt reason=%s", obstacle)
        self._obstacle = obstacle
        await asyncio.sleep(_RETRY_SECONDS)
