"""The faults, in their order. None of them restarts node 0, because a restart would hide what grows in a process."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from tools.bench.engine_inside.processes import has_name
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

_OUTAGE_SECONDS = sized(15, tiny=1)


class MissingProcess(Exception):
    """A fault was not caused, because a process that it should hit does not run."""


def list_faults(nodes: Sequence[RunningNode], store_pid: int) -> list[tuple[str, Callable[[], None]]]:
    """Return a description of each fault, and a function that causes and ends it."""
    return [
        ("Node 1 is killed with its log server and its view.", partial(_lose_machine, nodes[1])),
        ("Node 2 freezes.", partial(_freeze_node, nodes[2])),
        ("The log server of node 1 is killed.", partial(_kill_log_server, nodes[1])),
        ("Node 2 is killed with its log server and its view.", partial(_lose_machine, nodes[2])),
        ("The backup store freezes.", partial(_freeze, [store_pid])),
        ("Node 0 freezes.", partial(_freeze_node, nodes[0])),
    ]


def _require_log_server(node: RunningNode) -> int:
    """Return the id of the log server's process. A node that has crashed has none either."""
    for pid in node.list_processes():
        if has_name(pid, "nats-server"):
            return pid
    raise MissingProcess(f"The node in {node.folder} or its log server does not run.")


def _lose_machine(node: RunningNode) -> None:
    _require_log_server(node)
    node.kill_with_log_server()
    time.sleep(_OUTAGE_SECONDS)
    node.start()


def _kill_log_server(node: RunningNode) -> None:
    os.kill(_require_log_server(node), signal.SIGKILL)


def _freeze_node(node: RunningNode) -> None:
    _require_log_server(node)
    _freeze(node.list_processes())


def _freeze(pids: Sequence[int]) -> None:
    _send(pids, signal.SIGSTOP)
    try:
        time.sleep(_OUTAGE_SECONDS)
    finally:
        _send(pids, signal.SIGCONT)


def _send(pids: Sequence[int], number: signal.Signals) -> None:
    for pid in pids:
        # The process that writes a snapshot may have ended meanwhile.
        with suppress(ProcessLookupError):
            os.kill(pid, number)
