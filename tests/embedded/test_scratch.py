from __future__ import annotations

import socket
import subprocess
import sys

from embedded.processes import OsProcess
from embedded.setup import CHECKOUT
from tests.waiting import wait_until
from tools.scratch import free_port, reserve_ports, temporary_home


def port_of_another_process() -> int:
    program = "from tools.scratch import free_port; print(free_port())"
    return int(subprocess.check_output([sys.executable, "-c", program], cwd=CHECKOUT))


def test_reserved_port_is_exclusive_even_while_unused() -> None:
    ports = [*reserve_ports(), free_port(), free_port(), port_of_another_process()]
    assert len(set(ports)) == len(ports)


def test_temporary_home_cleanup_stops_only_its_own_processes() -> None:
    def start(home) -> subprocess.Popen[bytes]:
        return subprocess.Popen(["/bin/cat"], stdin=subprocess.PIPE, env={"FLOWPLANE_HOME": str(home.root)})

    with temporary_home() as other, start(other) as neighbour:
        with temporary_home() as home:
            runner = start(home)
            wait_until(lambda: OsProcess(runner.pid).environment)
        with runner:
            assert runner.poll() is not None
        assert neighbour.poll() is None
        assert not home.root.parent.exists()


def test_block_with_a_port_in_use_is_skipped(monkeypatch) -> None:
    first = reserve_ports().start + 1
    monkeypatch.setattr("tools.scratch.BLOCKS", range(first, first + 20, 10))
    with socket.create_server(("127.0.0.1", first + 3)):
        assert reserve_ports() == range(first + 10, first + 20)
