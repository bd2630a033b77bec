"""The interface to what a region has of engines that Flowplane ran in the past (releases 8.x)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol
from uuid import UUID


@dataclass(frozen=True, slots=True)
class FormerEngine:
    """What is there of a cluster's former engine.

    Attributes:
        is_running: a process or pod of it is alive.
        places: the folders or volumes that hold its data, in words for its owner; () when there are none.
        has_successor: the new engine has been started for this cluster.
    """

    is_running: bool = False
    places: tuple[str, ...] = ()
    has_successor: bool = False


class FormerEngines(Protocol):
    """A region's former engines. Only `look` is ever called without the owner's request.

    The methods are quick, may run twice, and take `epoch` and raise as those of `ClusterBackend` do. None of them
    touches the new engine of the same cluster.
    """

    def look(self, cluster_id: UUID) -> FormerEngine:
        """Return what is there. This writes nothing, and asks nothing of the engine."""

    def stop(self, cluster_id: UUID, *, epoch: int) -> bool:
        """Begin to stop it for good, keeping its data; True once nothing of it runs.

        From then on `ClusterBackend.start` can start the new engine: empty, and at the same endpoint.
        """

    def delete_data(self, cluster_id: UUID, *, epoch: int) -> bool:
        """Begin to delete the data of one that is stopped; True when nothing is left. Its backups stay."""
