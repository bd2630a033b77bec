from __future__ import annotations

import socket
import subprocess
import sys

from embedded.scratch import free_port, reserve_ports
from embedded.setup import CHECKOUT


def port_of_another_process() -> int:
    program = "from embedded.scratch import free_port; print(free_port())"
    return int(subprocess.check_output([sys.executable, "-c", program], cwd=CHECKOUT))


def test_nobody_else_gets_a_reserved_port_though_nothing_listens_on_it() -> None:
    ports = [*reserve_ports(), free_port(), free_port(), port_of_another_process()]
    assert len(set(ports)) == len(ports)


def test_a_block_in_which_something_listens_is_passed_over(monkeypatch) -> None:
    first = reserve_ports().start + 1
    monkeypatch.setattr("embedded.scratch.BLOCKS", range(first, first + 20, 10))
    with socket.create_server(("127.0.0.1", first + 3)):
        assert reserve_ports() == range(first + 10, first + 20)
