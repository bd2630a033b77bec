"""Runs `flowplane-engine --test` as a child of the tests' process."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_STOP_SECONDS: Final = 30
# The engine must be this copy, also where only pytest's `pythonpath` leads to it.
# A `preexec_fn` would run the fork handlers of the tests' gRPC client, which can abort the child.
_MAIN: Final = f"""
import sys
if (folder := {str(Path(__file__).parents[2])!r}) not in sys.path:
    sys.path.insert(0, folder)
from flowplane_engine.support.children import exit_with_parent
exit_with_parent(parent=int(sys.argv.pop(1)))()
from flowplane_engine.__main__ import main
main()
"""


@contextmanager
def running_engine(program: Sequence[str] = ()) -> Iterator[str]:
    """Yield the URL of a test engine on a free port."""
    if not sys.platform.startswith("linux"):
        raise RuntimeError("The engine needs Linux. Run it in a container, and override the fixture flowplane_url.")
    program = program or (sys.executable, "-P", "-c", _MAIN, str(os.getpid()))
    with subprocess.Popen(
        [*program, "--test", "--listen", "127.0.0.1:0"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        # Ctrl-C may only open a debugger.
        process_group=0,
    ) as process:
        try:
            assert process.stdout is not None
            if not (line := process.stdout.readline()):
                raise RuntimeError(f"The test engine exited with status {process.wait()}. Its stderr has the reason.")
            yield line.split()[-1]
        finally:
            process.terminate()
            try:
                process.wait(_STOP_SECONDS)
            finally:
                process.kill()
