"""Programs written in Go that tests run, each a `tool` in a go.mod of its own."""

import fcntl
import os
import subprocess
import sys
from pathlib import Path

GO = Path(sys.executable).with_name("go")


def build_go_tool(module: Path, name: str = "") -> Path:
    """Return the program, by default named as its module's folder, from Go's cache. The first build takes a minute."""
    assert GO.exists(), "This needs Go: run `make setup-servers`."
    # With the testbed's flags, all builds and checkouts share Go's compiled library.
    flags = "-mod=readonly -buildvcs=false -trimpath -gcflags=all=-dwarf=false"
    environment = {**os.environ, "GOFLAGS": flags, "GOWORK": "off", "CGO_ENABLED": "0", "GOGC": "400"}
    # A program cannot start while a second build writes it. Go itself locks go.mod and go.sum.
    with Path(__file__).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        output = subprocess.check_output(
            [GO, "tool", "-n", name or module.name], cwd=module, env=environment, text=True, timeout=600
        )
    return Path(output.strip())
