"""Search everything that the control plane writes for strings that only an engine may know.

Strings are searched for as plain text and in common encodings. The searches cover a PostgreSQL dump and its raw files,
every Redis command and key, and every control plane file in the state directory.
"""

from __future__ import annotations

import base64
import gzip
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import redis

from embedded.home import Home
from tests.e2e.stack import Stack

# A location's name and its bytes.
Chunk = tuple[str, bytes]
# Most canaries begin alike, so one pass over a large file rules them all out.
BEGINNING_BYTES = 5


def encodings_of(text: str) -> set[bytes]:
    """Return the encodings in which a string might be stored."""
    raw = text.encode()
    inside_base64 = set()
    for offset in range(3):
        encoded = base64.b64encode(b"\0" * offset + raw)
        # The first and last characters depend on the surrounding bytes.
        inside_base64.add(encoded[4:-4])
    return {raw, raw.hex().encode(), text.encode("utf-16-le"), *inside_base64}


def find_canaries(canaries: Mapping[str, str], chunks: Iterator[Chunk]) -> list[str]:
    """Return a description of each canary found, with its location."""
    encodings = {name: encodings_of(text) for name, text in canaries.items()}
    beginnings = {variant[:BEGINNING_BYTES] for variants in encodings.values() for variant in variants}
    found = []
    for location, content in chunks:
        present = tuple(beginning for beginning in beginnings if beginning in content)
        found += [
            f"the {name} in {location}"
            for name, variants in encodings.items()
            if present and any(variant.startswith(present) and variant in content for variant in variants)
        ]
    return found


def postgres_dump(stack: Stack) -> Iterator[Chunk]:
    """Yield a text dump of the database."""
    dump = stack.machine.binaries.postgres / "pg_dump"
    address = stack.database_address()
    text = subprocess.run([dump, "--dbname", address, "--inserts"], capture_output=True, check=True).stdout
    yield "a dump of PostgreSQL", text


def postgres_files(home: Home) -> Iterator[Chunk]:
    """Yield the server's files, which include deleted rows and the write-ahead log."""
    yield from files(home.database_folder)


def redis_keys(home: Home) -> Iterator[Chunk]:
    """Yield every Redis key with its value, whatever its type."""
    client: Any = redis.Redis(unix_socket_path=str(home.broker_socket))
    readers: dict[bytes, Callable[[bytes], Any]] = {
        b"string": client.get,
        b"list": lambda key: client.lrange(key, 0, -1),
        b"hash": client.hgetall,
        b"set": client.smembers,
        b"zset": lambda key: client.zrange(key, 0, -1, withscores=True),
        b"stream": client.xrange,
    }
    for key in client.scan_iter():
        if (kind := client.type(key)) != b"none":  # "none": deleted since the scan
            yield f"Redis at {key!r}", key + repr(readers[kind](key)).encode()


class RedisMonitor:
    """Records all Redis commands. Task arguments only pass through Redis, so a key scan would miss them."""

    def __init__(self) -> None:
        self.commands: list[str] = []

    def chunks(self) -> Iterator[Chunk]:
        for command in self.commands:
            yield f"a command to Redis ({command[:40]}…)", command.encode()


@contextmanager
def monitor_redis(home: Home) -> Iterator[RedisMonitor]:
    """Record Redis commands during the block."""
    recorder = RedisMonitor()
    # Redis may be silent for longer than the client's default timeout.
    client: Any = redis.Redis(unix_socket_path=str(home.broker_socket), socket_timeout=None)
    stopped = threading.Event()

    def listen() -> None:
        with suppress(redis.ConnectionError, OSError, ValueError), client.monitor() as monitor:
            for command in monitor.listen():
                recorder.commands.append(str(command["command"]))
                if stopped.is_set():
                    return

    thread = threading.Thread(target=listen, daemon=True)
    thread.start()
    try:
        yield recorder
    finally:
        stopped.set()
        # One more command unblocks the listener, so that it can exit.
        redis.Redis(unix_socket_path=str(home.broker_socket)).ping()
        thread.join(timeout=10)


def control_plane_files(home: Home) -> Iterator[Chunk]:
    """Yield logs, mails and other state files, except engine folders, backups, the database and customer files."""
    excluded = (home.region, home.store / "data", home.demo, home.database_folder)
    for path in sorted(home.root.iterdir()):
        yield from (chunk for chunk in files(path, except_below=excluded))


def segments(home: Home) -> Iterator[Chunk]:
    """Yield the segments in the backup store, decompressed."""
    for path in sorted(home.store.glob("data/*/*/archive/*/*.tar.gz")):
        with suppress(FileNotFoundError):  # the cleanup may have deleted it
            yield str(path), gzip.decompress(path.read_bytes())


def manifests(home: Home) -> Iterator[Chunk]:
    """Yield the manifests and restore points in the backup store. They are all that the control plane reads there."""
    for path in sorted(home.store.glob("data/**/*.json")):
        yield from files(path)


def files(path: Path, *, except_below: tuple[Path, ...] = ()) -> Iterator[Chunk]:
    """Yield every regular file at or below a path."""
    if path in except_below:
        return
    if path.is_symlink() or not (path.is_dir() or path.is_file()):
        return
    if path.is_file():
        # A temporary file of the server may be gone by now.
        with suppress(FileNotFoundError):
            yield str(path), path.read_bytes()
        return
    children: list[Path] = []
    with suppress(FileNotFoundError):  # an engine may have deleted the folder
        children = sorted(path.iterdir())
    for child in children:
        yield from files(child, except_below=except_below)
