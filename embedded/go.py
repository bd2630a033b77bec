"""Run Go. All builds use the same flags, so that they share Go's build cache."""

from __future__ import annotations

import os
from pathlib import Path

from embedded.processes import run

# The arguments with which the Containerfiles build a program.
INSTALL = ("install", "-trimpath", "-ldflags", "-s -w")


def run_go(go: Path, folder: Path, *arguments: str, **variables: str) -> str:
    """Run Go at a low priority, with these extra environment variables, and return its output.

    Raises:
        SetupError: Go is missing or failed.
    """
    # Build static binaries, which run in any image, and ignore the checkout's version control state.
    # The programs are stripped, so debug data would only cost time.
    flags = f"{os.environ.get('GOFLAGS', '')} -buildvcs=false -gcflags=all=-dwarf=false".strip()
    # Compiler processes are short-lived, and less frequent garbage collection saves a quarter of their time.
    env = {
        "GOGC": "400",
        "GOTOOLCHAIN": "auto",
        **os.environ,
        "CGO_ENABLED": "0",
        "GOFLAGS": flags,
        "GOWORK": "off",
        **variables,
    }
    purpose = f"`go {' '.join(arguments[:2])}`"
    return run(["nice", "-n", "10", go, *arguments], purpose=purpose, cwd=folder, env=env)
