"""Copies a backup between a folder and the store in a subprocess (`node.backup.s3`).

A hanging store therefore blocks no client, and the node never loads the S3 library.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Final

import msgspec

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.storage.backup_location import Source, StoreSettings
from flowplane_engine.support.children import exit_with_parent

_POLL_SECONDS: Final = 0.02
_IMPORT_ROOT: Final = Path(__file__).parents[3]


class FindNewest(msgspec.Struct, frozen=True, tag="FindNewest"):
    """Fetch the newest manifest, if its chain is whole. `reads_content` also verifies what this cell needs of it."""

    reads_content: bool


class Append(msgspec.Struct, frozen=True, tag="Append"):
    """Upload a segment, and its manifest as the backup with this number, as a restore point, or as both."""

    number: int | None
    writes_point: bool


class Download(msgspec.Struct, frozen=True, tag="Download"):
    """Download what a restore needs, leaving `spare_bytes` of the disk free.

    With `continues`, the folder has an earlier backup. The task waits for this one, and adds what is missing.
    """

    source: Source
    spare_bytes: int
    continues: bool = False


class StoreErasures(msgspec.Struct, frozen=True, tag="StoreErasures"):
    """Upload the erasures."""


class DownloadErasures(msgspec.Struct, frozen=True, tag="DownloadErasures"):
    """Download the erasures, without any backup."""

    needs_backup: bool = False


class Transfer(msgspec.Struct, frozen=True):
    """A task for the subprocess, which takes its input from a folder and leaves its result there."""

    task: FindNewest | Append | Download | StoreErasures | DownloadErasures
    store: StoreSettings
    folder: str
    cell: int
    placement: int | None = None

    async def run(self) -> None:
        """Run the transfer to completion. Cancelling stops the subprocess.

        Raises:
            TransferFailed: the transfer did not complete.
        """
        import asyncio  # noqa: PLC0415 - the subprocess loads this module too

        with self._start() as process:
            assert process.stdin is not None
            assert process.stdout is not None
            try:
                # Passed this way, the keys do not appear in the process list.
                process.stdin.write(msgspec.json.encode(self))
                process.stdin.close()
                while process.poll() is None:
                    await asyncio.sleep(_POLL_SECONDS)
            finally:
                process.kill()
            if process.returncode:
                raise TransferFailed(Reason(process.stdout.read().decode() or Reason.NODE_FAILED))

    @staticmethod
    def _start() -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [sys.executable, "-S", "-P", "-m", "flowplane_engine.node.backup.s3"],
            # The subprocess uses exactly the node's packages.
            env={**os.environ, "PYTHONPATH": os.pathsep.join([*sys.path, str(_IMPORT_ROOT)])},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            process_group=0,
            # The subprocess inherits the folder lock, so no later node starts while it is still writing.
            close_fds=False,
            preexec_fn=exit_with_parent(),  # noqa: PLW1509 - it only makes two system calls
        )
