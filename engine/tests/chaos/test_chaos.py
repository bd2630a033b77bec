"""The promises of docs/build/guarantees.md hold under faults. A failed run leaves its history and logs.

Delays are 100 ms, and clocks an hour off, except the log server's. A run fails after 200 s without progress.

`make chaos NAME=engine KILLS=100` and, in pods, `make chaos NAME=k8s-histories` also check events, settings,
deliveries and history, delete each node's folder, and restore a backup.
"""

import os
import subprocess

import pytest
from tests.chaos.command import RUN
from tests.node.process import ROOT

pytestmark = pytest.mark.faults


def run(folder, *arguments):
    command = [*RUN, folder, *arguments]
    assert subprocess.run(command, cwd=ROOT, check=False).returncode == 0, f"See the output, and {folder}."


@pytest.mark.timeout(1200)
def test_one_fault_of_most_kinds(tmp_path):
    # A growth kills each machine, and then all at once. A node alone is killed while its clock is wrong.
    kills = ["kill_log_server", "grow"]
    run(tmp_path, *kills, "pause_node", "cut_one_way", "delay_packets", "fill_disk", "set_clock_ahead", "--pause=0.6")


@pytest.mark.chaos
@pytest.mark.timeout(4 * 3600)
def test_random_faults_until_a_thousand_kills(tmp_path):
    run(
        tmp_path,
        "grow",
        "--view",
        "--seed",
        os.environ.get("SEED") or "1",
        "--kills",
        os.environ.get("KILLS") or "1000",
    )


@pytest.mark.chaos
@pytest.mark.timeout(4 * 3600)
def test_random_faults_of_two_cells_until_two_hundred_kills(tmp_path):
    options = "--seed", os.environ.get("SEED") or "1", "--kills", os.environ.get("KILLS") or "200"
    run(
        tmp_path,
        "lose_cell",
        "cut_between_cells",
        "freeze_cell",
        "restore_amid_messages",
        "--cells=2",
        "--pause=0.3",
        *options,
    )
