"""A later release of the engine, made from this code."""

from flowplane_engine import __version__

CURRENT_RELEASE = __version__
_LINE, _, _PATCH = CURRENT_RELEASE.rpartition(".")
LATER_RELEASE = f"{_LINE}.{int(_PATCH) + 1}"


def later_release(change="pass"):
    """Return the program of `LATER_RELEASE`: this code, but for a change."""
    lines = ["import flowplane_engine as engine", f"engine.__version__ = {LATER_RELEASE!r}"]
    lines += ["from flowplane_engine import __main__ as command", change, "command.main()"]
    return "-c", "\n".join(lines)
