"""Run the Go that setup has linked into the virtual environment.

If needed, Go fetches the toolchain of `tools/testbed/box/go.mod` as a module.
"""

from __future__ import annotations

from pathlib import Path

from embedded import go
from embedded.setup import VENV


def run_go(folder: Path, *arguments: str, **variables: str) -> str:
    """Run Go with these extra environment variables, and return its output. Raises `SetupError`."""
    return go.run_go(VENV / "bin" / "go", folder, *arguments, **variables)
