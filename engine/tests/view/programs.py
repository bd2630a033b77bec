"""Programs of nodes whose views have a fault."""

CRASHING_VIEW = """
from flowplane_engine.__main__ import main
from flowplane_engine.protocol import messages
messages.MODULE = "missing"
main()
"""
PROGRAM = """
import sys
from flowplane_engine.node.partitions import waiters
from flowplane_engine.node.view_host import view_child
waiters.MAX_YIELD_SECONDS = 10**9
view_child.python_command = lambda module: [sys.executable, "-c", {!r}, module]
from flowplane_engine.__main__ import main
main()
"""


def with_view(change):
    """Return the program of a node whose view runs this code first."""
    view = f"import asyncio, sys\ndel sys.argv[1]{change}from flowplane_engine.view.__main__ import main\nmain()"
    return "-c", PROGRAM.format(view)
