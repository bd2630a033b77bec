"""Names the build that this process runs, and measures its compiled code."""

from __future__ import annotations

from pathlib import Path

from flowplane_engine.support import replies

# Python takes a module's library only if it was compiled for this Python, so the files alone prove nothing.
BUILD = "interpreted" if replies.__file__.endswith(".py") else "compiled"


def measure_compiled_code(pid: int | str = "self") -> int:
    """Return how many bytes of a process's resident memory are unchanged pages of the engine's libraries."""
    if BUILD == "interpreted":
        return 0
    package = b"%s/" % bytes(Path(__file__).resolve().parents[1])
    kilobytes = 0
    is_library = False
    with Path(f"/proc/{pid}/smaps").open("rb") as mappings:
        for line in mappings:
            name, _, rest = line.partition(b" ")
            # Each mapping begins with its addresses and its file, and then has a line for each figure.
            if not name.endswith(b":"):
                is_library = package in rest
            elif is_library and name == b"Rss:":
                kilobytes += int(rest.split()[0])
            elif is_library and name == b"Anonymous:":
                kilobytes -= int(rest.split()[0])
    return kilobytes * 1024
