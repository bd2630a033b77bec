"""Helpers to read the output of a process and the modes of folders."""

from __future__ import annotations

import stat
import subprocess
from pathlib import Path


def read_until(running: subprocess.Popen[str], mark: str) -> str:
    assert running.stdout is not None
    output: list[str] = []
    for line in running.stdout:
        output.append(line)
        if mark in line:
            return "".join(output)
    raise AssertionError(f"the process exited without printing {mark!r}:\n{''.join(output)}")


def modes_of_parents(path: Path) -> dict[Path, tuple[int, int, int]]:
    return {
        parent: (stat.S_IMODE(info.st_mode), info.st_uid, info.st_gid)
        for parent in path.parents
        if (info := parent.stat())
    }


def write_script(path: Path, script: str) -> Path:
    """Write a shell script that every user can run."""
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return path
