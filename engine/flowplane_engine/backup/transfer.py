"""Has a backup copied between a folder and the store, by a process of its own (`backup.s3`).

So a store that hangs holds up no client, and the node does not keep the S3 library in its memory.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from pathlib import Path
from typing import Final, Literal

import msgspec

from flowplane_engine.backup.contents import Reason, TransferFailed
from flowplane_engine.backup.location import BackupName, StoreSettings
from flowplane_engine.children import end_with_parent

_POLL_SECONDS: Final = 0.02
_IMPORT_ROOT: Final = Path(__file__).parents[2]


class Transfer(msgspec.Struct, frozen=True):
    """What is to be copied. A download leaves `spare_bytes` of the disk free."""

    direction: Literal["upload", "download"]
    store: StoreSettings
    backup: BackupName
    folder: str
    spare_bytes: int = 0

    async def run(self) -> None:
        """Return when all is copied. Cancelling ends the process.

        Raises:
            TransferFailed: it is not.
        """
        with self._start() as process:
            assert process.stdin is not None
            assert process.stdout is not None
            try:
                # No list of processes shows the keys here.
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
            [sys.executable, "-S", "-P", "-m", "flowplane_engine.backup.s3"],
            # It has the very packages that the node has.
            env={**os.environ, "PYTHONPATH": os.pathsep.join([*sys.path, str(_IMPORT_ROOT)])},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            process_group=0,
            # It holds the folder's lock, so no later node finds it still writing there.
            close_fds=False,
            preexec_fn=end_with_parent(),  # noqa: PLW1509 - it only makes two system calls
        )
