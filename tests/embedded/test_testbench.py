from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from embedded.errors import SetupError
from embedded.home import Home, prepare
from embedded.processes import processes_inside, runs_inside
from embedded.setup import CHECKOUT
from tests.waiting import wait_until
from tools.scratch import delete_abandoned_folders
from tools.testbench import reset_database, reset_regions

OWNER = (
    "import os, signal; from tools.testbench import Testbench; bench = Testbench(); bench.start(); "
    "print(bench.home.root.parent, flush=True); signal.pause()"
)


def test_bench_of_a_killed_owner_is_deleted_with_its_servers() -> None:
    env = {**os.environ, "PYTHONPATH": str(CHECKOUT)}
    with subprocess.Popen([sys.executable, "-c", OWNER], env=env, stdout=subprocess.PIPE, text=True) as owner:
        assert owner.stdout is not None
        folder = Path(owner.stdout.readline().strip())
        delete_abandoned_folders()
        assert processes_inside(folder), "the bench of a running owner was deleted"
        servers = processes_inside(folder)
        assert any(server.leads_session for server in servers), "the servers must outlive their owner"
        owner.send_signal(signal.SIGKILL)
    delete_abandoned_folders()
    # Every new bench runs this cleanup, so another test worker may be deleting the folder.
    wait_until(lambda: not folder.exists())
    assert not any(runs_inside(server, folder) for server in servers)


@pytest.mark.parametrize("reset", [reset_database, reset_regions])
def test_only_a_bench_is_reset(home: Home, reset) -> None:
    prepare(home)
    with pytest.raises(SetupError, match="is not a test bench"):
        reset(home)
    assert home.region.exists()
