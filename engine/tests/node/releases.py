"""A later release of the engine, made from this code."""


def later_release(change="pass"):
    """Return the program of a release 1.2.1: this code, but for a change."""
    lines = ["import flowplane_engine as engine", "engine.__version__ = '1.2.1'"]
    lines += ["from flowplane_engine import __main__ as command", change, "command.main()"]
    return "-c", "\n".join(lines)
