"""A local cluster as Flowplane left it when it still ran releases 8.x, with a listener in place of each process."""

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

from provisioning.backends.local.process import identity_of

# It holds the lock and the port that it inherits. Asked to stop, it says so, and ends when its input is closed.
STAND_IN = """
import os, signal
signal.signal(signal.SIGTERM, lambda *_: os.write(1, b"T"))
os.write(1, b"R")
os.read(0, 1)
"""


@dataclass
class FormerCluster:
    """Its folder, the port that clients know, and its processes."""

    folder: Path
    port: int
    processes: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def files(self) -> dict[Path, tuple[bytes, int]]:
        """Every file with its content and the time of its last change."""
        return {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in self.folder.rglob("*") if path.is_file()}

    def is_untouched(self) -> bool:
        """Whether every process runs and none was asked to stop."""
        return not select([process.stdout for process in self.processes], [], [], 0)[0]

    def wait_until_asked_to_stop(self) -> None:
        for process in self.processes:
            assert process.stdout is not None
            assert process.stdout.read(1) == b"T"

    def end(self) -> None:
        for process in self.processes:
            process.communicate()


@contextmanager
def former_cluster(
    region: Path, cluster_id: UUID | str, first_port: int, *, brokers: int = 1
) -> Iterator[FormerCluster]:
    """Lay it out and run it. Every broker takes five ports, and so does the entrance of several."""
    folder = region / "engines" / str(cluster_id)
    seats = {"": folder} | {f".{node}": folder / f"broker-{node}" for node in range(1, brokers)}
    if brokers > 1:
        seats[".entrance"] = folder / "entrance"
    cluster = FormerCluster(folder, port=first_port + 5 * (len(seats) - 1))
    with ExitStack() as stack:
        for place, (suffix, seat) in enumerate(seats.items()):
            port = first_port + 5 * place
            seat.mkdir()
            process = stack.enter_context(_launch(seat, region / "guards" / f"{cluster_id}{suffix}.lock", port))
            cluster.processes.append(process)
            _write_files(seat, process.pid, port, brokers)
        (folder / "card.json").write_text(json.dumps({"name": "orders", "release": "8.5.8"}))
        yield cluster


def _launch(seat: Path, lock: Path, port: int) -> subprocess.Popen[bytes]:
    with lock.open("w") as held, socket.create_server(("127.0.0.1", port)) as listener:
        fcntl.flock(held, fcntl.LOCK_EX)
        process = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", STAND_IN],
            cwd=seat,
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=(held.fileno(), listener.fileno()),
        )
    assert process.stdout is not None
    assert process.stdout.read(1) == b"R"
    return process


def _write_files(seat: Path, pid: int, port: int, brokers: int) -> None:
    identity = identity_of(pid)
    assert identity is not None
    is_broker = seat.name != "entrance"
    record = {
        "digest": "",
        "epoch": 1,
        "ports": port,
        "memory_mib": 32,
        "serves_rest": False,
        "starts": 1,
        "last_exit": "",
    }
    if is_broker:
        record |= {"digest": "5f0c2a9d41e7b386", "release": "8.5.8", "brokers": brokers}
        partition = seat / "data" / "raft-partition" / "partitions" / "1"
        partition.mkdir(parents=True)
        (partition / "raft-partition-partition-1-1.log").write_bytes(bytes(range(256)))
    (seat / "engine.json").write_text(json.dumps(record | identity.to_record()))
    (seat / "ports.json").write_text(json.dumps({"first": port, "disk_mib": 1024 if is_broker else 0}))
