"""Takes backups and trims the archive, as the control plane would."""

from __future__ import annotations

import subprocess
import sys
import uuid
from pathlib import Path

from tests.node.backup.store import BUCKET, Store

from tools.bench.engine_inside.running_node import RunningNode

_CHECKOUT = Path(__file__).parents[4]


class Backups:
    """One cluster's folder in the backup store.

    Attributes:
        options: what tells a node, or the cleanup, where that folder is.
        failures: why backups have failed.
    """

    def __init__(self, store: Store) -> None:
        self._prefix = str(uuid.uuid4())
        self._newest = 0
        self.options = ("--backup-endpoint", store.endpoint, "--backup-bucket", BUCKET, "--backup-prefix", self._prefix)
        self.attempts = 0
        self.failures: list[str] = []
        self.deleted_segments = 0

    def renew(self, node: RunningNode, retention_seconds: float) -> None:
        """Take a backup. Then delete the earlier ones, and the archive before the retention."""
        self.attempts += 1
        outcome = node.finish_task(f"/backup?number={self.attempts}")
        if outcome != "done":
            self.failures.append(outcome)
            return
        self._newest = self.attempts
        # The cleanup is the control plane's code, which cannot be imported from the engine's folder.
        command = [sys.executable, "-m", "tools.bench.endurance.cleanup", *self.options]
        command += ["--retention", str(retention_seconds), "--kept-backup", str(self._newest)]
        self.deleted_segments += int(subprocess.check_output(command, cwd=_CHECKOUT))

    def check_newest(self, node: RunningNode) -> None:
        """Let a node download and verify the newest backup, which shows that the cleanup has spared its segments."""
        outcome = node.finish_task(f"/restore?epoch=1&from={self._prefix}/{self._newest}")
        if outcome != "done":
            self.failures.append(outcome)
