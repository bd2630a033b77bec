"""The log server: a nats-server that is the node's child, and exits with it."""

from __future__ import annotations

import asyncio
import json
import os
import secrets
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.storage.log.errors import LogUnavailable, StorageDisabled
from flowplane_engine.storage.log.program import find_program
from flowplane_engine.storage.log.safety_copy import SafetyCopy
from flowplane_engine.support.children import exit_with_parent
from flowplane_engine.support.file_errors import check_access
from flowplane_engine.support.process_use import count_child

if TYPE_CHECKING:
    from flowplane_engine.storage.log.client import LogClient

USER: Final = "node"
# This user may query the server's configuration, but has no access to the log.
SYSTEM_USER: Final = "observer"
# Records are smaller than this (`storage.records`).
MAX_PAYLOAD_BYTES: Final = 8 * 1024 * 1024

# It reads its files before it listens.
_START_SECONDS: Final = 60.0
_STOP_SECONDS: Final = 20.0
_POLL_SECONDS: Final = 0.003
# Go's collector waits for the heap to double. A smaller step costs little, and keeps an idle server small.
# It gets one append at a time for each partition, so further threads would only wake each other.
_ENVIRONMENT: Final = {"GOGC": "50", "GOMEMLIMIT": "48MiB", "GOMAXPROCS": "1"}

# `sync_interval: always` makes the server write to the disk before it acknowledges. `max_file` lifts a limit that would
# else be three quarters of the free space at start: the disk itself is the limit (`storage.disk`).
_CONFIGURATION: Final = """\
server_name: "{name}"
max_payload: {max_payload}
logfile: "server.log"
logfile_size_limit: 1MB
logfile_max_num: 2
accounts {{
  LOG {{ jetstream: enabled, users: [{{ user: "{user}", password: $LOG_PASSWORD }}] }}
  SYSTEM {{ users: [{{ user: "{system_user}", password: $LOG_PASSWORD }}] }}
}}
system_account: SYSTEM
jetstream {{ store_dir: ".", sync_interval: always, max_mem: 0, max_file: 1PB }}
"""
_PRIVATE_CONFIGURATION: Final = """\
listen: "127.0.0.1:-1"
max_connections: 16
ports_file_dir: "."
"""


class LogServer:
    """Starts and stops the server process."""

    def __init__(self, folder: Path, name: str) -> None:
        """Keep the log in this folder."""
        self.folder = folder.resolve()
        self.name = name
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def is_running(self) -> bool:
        """Whether the process is running."""
        return self._process is not None and self._process.poll() is None

    def launch(self, settings: str, password: str) -> None:
        """Start the process with further settings. The password must begin with a letter, or it is taken for a number.

        Raises:
            OSError: the folder or the program cannot be used.
        """
        self.folder.mkdir(mode=0o700, exist_ok=True)
        # The server would take a file that it may not open for a lost one, and go on without it.
        check_access(self.folder / "jetstream")
        configuration = self.folder / "server.conf"
        common = _CONFIGURATION.format(
            name=self.name, max_payload=MAX_PAYLOAD_BYTES, user=USER, system_user=SYSTEM_USER
        )
        configuration.write_text(common + settings)
        self._process = subprocess.Popen(
            [find_program(), "-c", str(configuration)],
            # The configuration names no paths: its syntax cannot hold every name of a folder.
            cwd=self.folder,
            env={**_ENVIRONMENT, **os.environ, "LOG_PASSWORD": password},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            # A signal for the node's process group, such as Ctrl-C, must not end the log before the node.
            process_group=0,
            # It holds the folder's lock, and any that the node was started under, until it has ended too.
            close_fds=False,
            preexec_fn=exit_with_parent(),  # noqa: PLW1509 - it only makes two system calls
        )
        count_child("log server", self._process.pid)

    def kill(self) -> None:
        """Kill the process. Everything it acknowledged is on disk."""
        if self._process is not None:
            self._process.kill()

    async def stop(self) -> None:
        """Stop the process gracefully."""
        if self._process is None:
            return
        self._process.terminate()
        for _ in range(int(_STOP_SECONDS / _POLL_SECONDS)):
            if not self.is_running:
                return
            await asyncio.sleep(_POLL_SECONDS)
        self.kill()


class PrivateLogServer(LogServer):
    """A single node's server. It listens only locally, with a new password that only the two processes know."""

    def __init__(self, folder: Path) -> None:
        """Keep the log in this folder."""
        super().__init__(folder, "log")
        self.password = ""
        self.safety_copy = SafetyCopy(self.folder / "jetstream")

    def start(self) -> None:
        """Start the process; `find_address` waits until it listens. Discard `safety_copy` before anything is written.

        Raises:
            OSError: the folder or the program cannot be used.
        """
        self.folder.mkdir(mode=0o700, exist_ok=True)
        for stale in self.folder.glob("*.ports"):
            stale.unlink()
        check_access(self.folder / "jetstream")
        self.safety_copy.take()
        self.password = "key" + secrets.token_hex(24)
        self.launch(_PRIVATE_CONFIGURATION, self.password)

    async def rest(self) -> None:
        """Stop the process, and prepare its next start unless it had to be killed."""
        await self.stop()
        if not self.is_running:
            self.safety_copy.prepare()

    async def find_address(self) -> str:
        """Return where the server listens, once it does.

        Raises:
            LogUnavailable: the process has ended, or cannot serve.
        """
        assert self._process is not None
        deadline = time.monotonic() + _START_SECONDS
        while True:
            with suppress(FileNotFoundError, ValueError, LookupError):
                # The file is named after the program, which an operator may have renamed.
                (ports,) = self.folder.glob("*.ports")
                return str(json.loads(ports.read_bytes())["nats"][0])
            if time.monotonic() > deadline:
                self.kill()
                raise LogUnavailable(f"the log server does not listen after {_START_SECONDS:.0f} seconds")
            if not self.is_running:
                raise LogUnavailable(f"the log server exited with status {self._process.returncode}")
            await asyncio.sleep(_POLL_SECONDS)


async def check_durability(observer: LogClient, name: str) -> None:
    """Verify that the server of this name syncs to disk before it acknowledges. All durability depends on that.

    Raises:
        LogUnavailable: it does not.
        RequestFailed: it does not respond.
    """
    response = await observer.request("$SYS.REQ.SERVER.PING.JSZ", {"server_name": name})
    if response["data"].get("disabled"):
        raise StorageDisabled("the log server has stopped storing")
    if response["data"].get("config", {}).get("sync_always") is not True:
        raise LogUnavailable("the log server would acknowledge records before they are on disk")
