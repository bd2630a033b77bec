"""What was launched for a cluster, as its launcher wrote it down; and how an earlier engine of it came to its end."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from provisioning.backends.engine.node import EXITS, explain_exit, restore_from
from provisioning.backends.local.files import read_json, tail, write_json
from provisioning.backends.local.layout import ClusterFolder, Ports
from provisioning.backends.local.process import Identity, read_boot_id
from provisioning.errors import RegionUnreachable
from provisioning.spec import DesiredData, is_managed


@dataclass(frozen=True, slots=True)
class EngineRecord:
    """The process that was last launched for a cluster: who it is, and what it was started with."""

    identity: Identity
    digest: str
    release: str
    ports: Ports
    starts: int
    last_exit: str
    data_epoch: int
    restore_from: str

    @classmethod
    def read(cls, cluster: ClusterFolder) -> EngineRecord | None:
        """Return the record, None before the first start.

        Raises:
            RegionUnreachable: it is damaged; whether an engine runs cannot be told from it.
        """
        record = read_json(cluster.record)
        identity = Identity.from_record(record)
        if identity is None:
            return None
        try:
            return cls(
                identity,
                str(record["digest"]),
                str(record["release"]),
                Ports(int(record["ports"])),
                int(record["starts"]),
                str(record["last_exit"]),
                int(record.get("data_epoch", 0)),
                str(record.get("restore_from", "")),
            )
        except (KeyError, TypeError, ValueError) as error:
            raise RegionUnreachable(
                f"The record of this cluster's engine is damaged: {cluster.record.name}. Restore it, or remove it once "
                "no engine of this cluster runs.",
                internal=repr(error),
            ) from error

    def is_running(self) -> bool:
        return self.identity.is_alive()

    def stopping_seconds(self, cluster: ClusterFolder) -> float | None:
        """Return how long ago this process was told to stop, None when it was not."""
        note = read_json(cluster.stopping)
        if Identity.from_record(note) != self.identity:
            return None
        return max(0.0, time.monotonic() - float(note["at"]))

    def note_stopping(self, cluster: ClusterFolder) -> None:
        write_json(cluster.stopping, {**self.identity.to_record(), "at": time.monotonic()})

    def explain_end(self, cluster: ClusterFolder) -> str:
        """Return why this process, which runs no more, ended; the reason before it when it was told to stop."""
        if self.stopping_seconds(cluster) is not None:
            return self.last_exit
        if self.identity.boot_id != read_boot_id():
            return "The engine ended because the machine was restarted."
        other = (
            "it ran out of memory" if b"MemoryError" in tail(cluster.console) else "its process was killed, or gave up"
        )
        return f"The engine ended without being told to: {explain_exit(read_exit_status(cluster)) or other}."

    def has_data(self, data: DesiredData) -> bool:
        """Whether it was started on this data."""
        return (self.data_epoch, self.restore_from) == (data.epoch, restore_from(data))


def read_exit_status(cluster: ClusterFolder) -> int:
    """Return why a node could not run, 0 when it does not say. We are not its parent, so only its last line tells.

    Nothing else of its output is ever repeated: it may hold workflow data.
    """
    words = tail(cluster.console)
    return next((status for status, (code, _) in EXITS.items() if f"[{code}]".encode() in words), 0)


def running(cluster: ClusterFolder) -> EngineRecord | None:
    """Return what runs of a cluster, None when nothing does. Raises as `EngineRecord.read`."""
    record = EngineRecord.read(cluster)
    return record if record is not None and record.is_running() else None


def read_card(cluster: ClusterFolder) -> dict[str, Any]:
    """Return what lies beside the engine about whose it is, {} when that cannot be read."""
    try:
        return read_json(cluster.card)
    except RegionUnreachable:
        return {}


def is_left_alone(cluster: ClusterFolder) -> bool:
    """Whether what lies here is of a release that Flowplane does not manage: nothing is done to what runs of it.

    So it is with a folder that says nothing of its release.
    """
    notes = [read_card(cluster)]
    with suppress(RegionUnreachable):
        notes.append(read_json(cluster.record))
    return cluster.path.exists() and not any(is_managed(str(note.get("release", ""))) for note in notes)
