"""Whether this node traces instances. The view decides that, and each node keeps the last decision in a file."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.flow.tracing import Tracer
from flowplane_engine.protocol.messages import Tracing
from flowplane_engine.storage.versions import Origin
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from collections.abc import Collection
    from pathlib import Path

    from flowplane_engine.node.partitions.partition import Partition

logger = logging.getLogger(__name__)

_FILE: Final = "tracing.json"


class TracingSwitch:
    """Gives the partitions their tracer.

    Attributes:
        current: None while the cluster has no export of traces.
    """

    def __init__(self, folder: Path, partitions: Collection[Partition]) -> None:
        self._file = folder / _FILE
        self._timeline = Origin.read(folder).timeline
        self._partitions = partitions
        self._use(self._read())

    def follow(self, tracing: Tracing | None) -> None:
        """Trace as the view says, from now on and after a restart."""
        if tracing == self.current:
            return
        self._use(tracing)
        try:
            write_durably(self._file, msgspec.json.encode(tracing))
        except OSError as error:
            logger.warning("tracing_not_stored reason=%s", error.strerror)

    def use_timeline(self, timeline: int) -> None:
        """Keep the ids of spans through a move."""
        self._timeline = timeline
        self._use(self.current)

    def _read(self) -> Tracing | None:
        try:
            tracing: Tracing | None = msgspec.json.decode(self._file.read_bytes(), type=Tracing | None)
        except OSError, ValueError:
            # The view will send the setting again.
            return None
        return tracing

    def _use(self, tracing: Tracing | None) -> None:
        self.current = tracing
        if tracing is None:
            tracer = None
        else:
            tracer = Tracer(tracing.cluster, self._timeline, tracing.sampling)
        for partition in self._partitions:
            partition.tracer = tracer
