"""A fake local cluster of the former engine (8.x): the real file layout, with a stub for each process."""

from __future__ import annotations

import fcntl
import json
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from select import select
from uuid import UUID

from provisioning.backends.local.process import process_id_of

# Holds the inherited lock and port. Writes "R" when ready and "T" on SIGTERM, and exits when stdin is closed.
FAKE_ENGINE = """
import os, signal
signal.signal(signal.SIGTERM, lambda *_: os.write(1, b"T"))
os.write(1, b"R")
os.read(0, 1)
"""


@dataclass
class FormerCluster:
    """The cluster's folder, client port and processes."""

    folder: Path
    port: int
    processes: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def files(self) -> dict[Path, tuple[bytes, int]]:
        """Return the content and modification time of every file."""
        return {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in self.folder.rglob("*") if path.is_file()}

    def is_untouched(self) -> bool:
        """Return whether all processes are running and none has received SIGTERM."""
        return not select([process.stdout for process in self.processes], [], [], 0)[0]

    def wait_for_sigterm(self) -> None:
        for process in self.processes:
            assert process.stdout is not None
            assert process.stdout.read(1) == b"T"

    def stop(self) -> None:
        for process in self.processes:
            process.communicate()


@contextmanager
def former_cluster(region: Path, cluster_id: UUID | str, first_port: int, *, nodes: int = 1) -> Iterator[FormerCluster]:
    """Create the files and start the processes. Each node uses five ports, as does a multi-node cluster's proxy."""
    folder = region / "engines" / str(cluster_id)
    directories = {"": folder} | {f".{node}": folder / f"broker-{node}" for node in range(1, nodes)}
    if nodes > 1:
        directories[".entrance"] = folder / "entrance"
    cluster = FormerCluster(folder, port=first_port + 5 * (len(directories) - 1))
    with ExitStack() as stack:
        for index, (suffix, directory) in enumerate(directories.items()):
            port = first_port + 5 * index
            directory.mkdir()
            process = stack.enter_context(_launch(directory, region / "guards" / f"{cluster_id}{suffix}.lock", port))
            cluster.processes.append(process)
            _write_files(directory, process.pid, port, nodes)
        (folder / "card.json").write_text(json.dumps({"name": "orders", "release": "8.5.8"}))
        yield cluster


def _launch(directory: Path, lock: Path, port: int) -> subprocess.Popen[bytes]:
    with lock.open("w") as lock_file, socket.create_server(("127.0.0.1", port)) as listener:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        process = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", FAKE_ENGINE],
            cwd=directory,
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=(lock_file.fileno(), listener.fileno()),
        )
    assert process.stdout is not None
    assert process.stdout.read(1) == b"R"
    return process


def _write_files(directory: Path, pid: int, port: int, nodes: int) -> None:
    identity = process_id_of(pid)
    assert identity is not None
    is_node = directory.name != "entrance"
    record = {
        "digest": "",
        "epoch": 1,
        "ports": port,
        "memory_mib": 32,
        "serves_rest": False,
        "starts": 1,
        "last_exit": "",
    }
    if is_node:
        record |= {"digest": "5f0c2a9d41e7b386", "release": "8.5.8", "brokers": nodes}
        partition = directory / "data" / "raft-partition" / "partitions" / "1"
        partition.mkdir(parents=True)
        (partition / "raft-partition-partition-1-1.log").write_bytes(bytes(range(256)))
    (directory / "engine.json").write_text(json.dumps(record | identity.to_record()))
    (directory / "ports.json").write_text(json.dumps({"first": port, "disk_mib": 1024 if is_node else 0}))
