"""The launcher's record of a node's process, and the reason for its last exit."""

from __future__ import annotations

import errno
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from provisioning.backends.engine.node import CONTINUING_EXIT, EXITS, explain_exit, restore_from
from provisioning.backends.local.files import read_json, tail, write_json
from provisioning.backends.local.layout import ClusterFolder, NodeFolder, PortBlock
from provisioning.backends.local.process import ProcessId, find_holders, read_boot_id
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import DesiredData
from provisioning.errors import RegionUnreachable


@dataclass(frozen=True, slots=True)
class EngineRecord:
    """The id and configuration of the process that was last launched for a node."""

    process: ProcessId
    digest: str
    release: str
    ports: PortBlock
    starts: int
    last_exit: str
    timeline: int
    restore_from: str
    is_single: bool = False
    # Empty if it was started without a store, and None if the record is too old to say.
    store: str | None = None
    settings_digest: str = ""
    sealing_key_id: str = ""
    cells: int = 1

    @classmethod
    def read(cls, node: NodeFolder) -> EngineRecord | None:
        """Return the record, or None before the first start, or if a node that has exited has lost it.

        Raises:
            RegionUnreachable: the record is damaged, so it is unknown whether an engine is running.
        """
        is_written = node.record.exists()
        try:
            record = read_json(node.record)
        except RegionUnreachable as error:
            # The lock is outside the node's folder, so it still shows that a node on a broken disk has exited.
            if _is_broken_file(error.__cause__) and node.lock.exists() and not any(find_holders(node.lock)):
                return None
            if isinstance(error.__cause__, ValueError):
                raise _damage_error(node, repr(error.__cause__)) from error
            raise
        process = ProcessId.from_record(record)
        if process is None:
            # A power failure can leave an empty record, but then no process has the lock.
            if is_written and any(find_holders(node.lock)):
                raise _damage_error(node, f"{node.record} names no process")
            return None
        try:
            return cls(
                process,
                str(record["digest"]),
                str(record["release"]),
                PortBlock(int(record["ports"])),
                int(record["starts"]),
                str(record["last_exit"]),
                int(record.get("data_epoch", 0)),
                str(record.get("restore_from", "")),
                is_single=record.get("replicas") == record.get("cells", 1) == 1,
                cells=int(record.get("cells", 1)),
                store=str(record["store"]) if "store" in record else None,
                sealing_key_id=str(record.get("sealing_key_id", "")),
                settings_digest=str(record.get("settings_digest", "")),
            )
        except (KeyError, TypeError, ValueError) as error:
            raise _damage_error(node, repr(error)) from error

    def is_running(self) -> bool:
        return self.process.is_alive()

    def stopping_seconds(self, node: NodeFolder) -> float | None:
        """Return the seconds since a stop was requested for this process, or None if none was."""
        state = read_json(node.stopping)
        if ProcessId.from_record(state) != self.process:
            return None
        return max(0.0, time.monotonic() - float(state["at"]))

    def mark_stopping(self, node: NodeFolder) -> None:
        write_json(node.stopping, {**self.process.to_record(), "at": time.monotonic()})

    def was_exit_requested(self, node: NodeFolder) -> bool:
        """Return whether this process exited because it was told to stop, or to continue without lost data."""
        return self.stopping_seconds(node) is not None or read_exit_status(node) == CONTINUING_EXIT

    def describe_exit(self, node: NodeFolder) -> str:
        """Return why this process exited. After a requested stop, return the previous exit reason."""
        if self.was_exit_requested(node):
            return self.last_exit
        if self.process.boot_id != read_boot_id():
            return "The engine exited because the machine was restarted."
        fallback = (
            "it ran out of memory" if b"MemoryError" in tail(node.console) else "its process was killed or crashed"
        )
        return f"The engine exited unexpectedly: {explain_exit(read_exit_status(node)) or fallback}."

    def has_data(self, data: DesiredData) -> bool:
        """Return whether the process was started on this data."""
        return (self.timeline, self.restore_from) == (data.timeline, restore_from(data))


def _is_broken_file(error: BaseException | None) -> bool:
    """Return whether an error is the file's. With too few descriptors, the search for a lock's holders fails too."""
    if isinstance(error, OSError):
        return error.errno in (errno.EIO, errno.EISDIR, errno.ENOTDIR)
    return isinstance(error, ValueError)


def _damage_error(node: NodeFolder, internal: str) -> RegionUnreachable:
    return RegionUnreachable(
        f"The record of this cluster's node {node.node_id} is damaged: {node.record.name}. Restore it, or "
        "remove it once that node no longer runs.",
        internal=internal,
    )


def read_exit_status(node: NodeFolder) -> int:
    """Return the exit status of a node that could not run, or 0 if its log names none.

    The node is not a child process, so the status is derived from the error code in its last log line. No other output
    is passed on, because it may contain workflow data.
    """
    output = tail(node.console)
    return next((status for status, (code, _) in EXITS.items() if f"[{code}]".encode() in output), 0)


def find_running(node: NodeFolder) -> EngineRecord | None:
    """Return the record of the node's running process, or None. Raises like `EngineRecord.read`."""
    record = EngineRecord.read(node)
    return record if record is not None and record.is_running() else None


def has_cell_data(cluster: ClusterFolder, log_nodes: range) -> bool:
    """Return whether empty nodes can be filled: from most replicas, or from a node that has run alone until now."""
    if cluster.has_data(log_nodes):
        return True
    first = cluster.node(log_nodes[0])
    record = EngineRecord.read(first)
    return record is not None and record.is_single and first.has_data


def read_manifest(cluster: ClusterFolder) -> dict[str, Any]:
    """Return the cluster manifest, or {} if it cannot be read."""
    try:
        return read_json(cluster.manifest)
    except RegionUnreachable:
        return {}


def is_unmanaged(cluster: ClusterFolder) -> bool:
    """Return whether the folder belongs to a release that Flowplane does not manage and must not touch.

    A folder that names no release also counts as unmanaged.
    """
    return cluster.path.exists() and not any(is_managed(str(state.get("release", ""))) for state in _states(cluster))


def _states(cluster: ClusterFolder) -> Iterator[dict[str, Any]]:
    yield read_manifest(cluster)
    for node in cluster.nodes():
        with suppress(RegionUnreachable):
            yield read_json(node.record)
