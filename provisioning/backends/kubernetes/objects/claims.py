"""Read a volume's size, and the progress of its expansion, from its claim. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from provisioning.backends.kubernetes.objects.kinds import Object
from provisioning.backends.kubernetes.objects.pods import format_message
from provisioning.backends.kubernetes.objects.quantities import to_mib
from provisioning.domain.operator_notes import with_note

# Kubernetes before 1.31 says "Failed".
_GIVEN_UP = ("ResizeInfeasible", "ResizeFailed")


def volume_mib(disk_mib: int) -> int:
    """Return the volume that a node with this disk needs, as the chart computes it. A region may give it more."""
    return 2 * disk_mib + 512


@dataclass(frozen=True, slots=True)
class Claim:
    """A node's volume claim. Its request is only an intention, and its capacity is what the node has."""

    raw: Object

    @property
    def capacity_mib(self) -> int:
        """The size of its volume, or 0 while it has none."""
        return to_mib((self._status.get("capacity") or {}).get("storage", "0"))

    @property
    def disk_mib(self) -> int:
        """The largest disk that its volume has room for: the inverse of `volume_mib`."""
        return max(self.capacity_mib - volume_mib(0), 0) // 2

    @property
    def is_blank(self) -> bool:
        """Whether it has no volume, and awaits none with data, as an operator's claim for a snapshot would."""
        spec = self.raw.get("spec") or {}
        return not any(spec.get(name) for name in ("volumeName", "dataSource", "dataSourceRef", "selector"))

    def lacks_class(self, storage_class: str) -> bool:
        """Return whether it names another StorageClass than this one. Any class may be the default one, ""."""
        return bool(storage_class) and self.raw["spec"].get("storageClassName") != storage_class

    def is_smaller_than(self, mib: int) -> bool:
        """Return whether it has a volume with less than this capacity."""
        return 0 < self.capacity_mib < mib

    @property
    def awaits_mount(self) -> bool:
        """Whether its disk has grown, and its file system follows at the next mount or sooner."""
        return "FileSystemResizePending" in self._conditions and "NodeResizeError" not in self._conditions

    @property
    def infeasible_mib(self) -> int:
        """The size to which the storage driver cannot expand it, or 0."""
        if not str((self._status.get("allocatedResourceStatuses") or {}).get("storage")).endswith(_GIVEN_UP):
            return 0
        tried = self._status.get("allocatedResources") or self.raw["spec"]["resources"]["requests"]
        return to_mib(tried["storage"])

    def with_advice(self, message: str) -> str:
        """Add a note with the storage driver's error, or else with where an operator should look."""
        error = self._conditions.get("ControllerResizeError") or self._conditions.get("NodeResizeError")
        return with_note(message, format_message(error or "Check the claim's events and its storage class"))

    def explain_expansion(self, mib: int) -> str:
        """Return the message for a volume that is still to get this size."""
        message = f"The region has not expanded the volume from {self.capacity_mib:,} to {mib:,} MiB yet."
        return self.with_advice(message)

    @property
    def _status(self) -> Object:
        return self.raw.get("status") or {}

    @property
    def _conditions(self) -> dict[str, str]:
        conditions = self._status.get("conditions") or ()
        return {found["type"]: found.get("message", "") for found in conditions if found.get("status") == "True"}
