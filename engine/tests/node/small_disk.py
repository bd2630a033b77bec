"""A small disk that a test can fill."""

import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

MEGABYTE = 1024 * 1024


class SmallDisk:
    """A file system in a namespace of its own, so that it needs no root and is gone with the test."""

    def __init__(self, holder, path):
        self.path = path
        self.enter = ["nsenter", f"--target={holder}", "--user", "--mount", "--preserve-credentials"]
        self.contents = Path(f"/proc/{holder}/root{path}")
        self._filler = self.contents / "filler"

    def fill(self, free_megabytes):
        with self._filler.open("wb") as file:
            size = shutil.disk_usage(self._filler).free - free_megabytes * MEGABYTE
            os.posix_fallocate(file.fileno(), 0, size)

    def free(self):
        self._filler.unlink()


@contextmanager
def mounted(path, megabytes):
    script = f'mount -t tmpfs -o size={megabytes}m disk "$0" && echo mounted && exec cat'
    command = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script, path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"mounted\n"
        yield SmallDisk(holder.pid, path)
