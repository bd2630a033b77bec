"""`make endurance` notices a loss and a growth, and its clients carry their orders through a real fault."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tools.bench.engine_inside.endurance.faults import MissingProcess, list_faults
from tools.bench.engine_inside.endurance.ledger import Ledger
from tools.bench.engine_inside.endurance.orders import compute_padding
from tools.bench.engine_inside.endurance.samples import Sample, compare_quarters
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_node import RunningNode


def test_only_an_acknowledged_order_that_never_finishes_is_lost():
    ledger = Ledger()
    lost, refused, fast = (ledger.open_order() for _ in range(3))
    # An order can finish before its start is answered, and its last job can come twice.
    ledger.record_last_job(fast)
    ledger.record_start(fast, is_acknowledged=True)
    ledger.record_last_job(fast)
    ledger.record_start(refused, is_acknowledged=False)
    ledger.record_start(lost, is_acknowledged=True)
    assert (ledger.acknowledged, ledger.finished, ledger.count_losses()) == (2, 1, 1)


def test_a_job_that_is_activated_after_its_completion_is_a_loss():
    ledger = Ledger()
    ledger.record_completion(7, acknowledged_at=100)
    ledger.record_activation(7, activated_at=99)
    assert ledger.count_losses() == 0
    ledger.record_activation(7, activated_at=130)
    assert "missed by 1 commands" in Figure("lost", ledger.count_losses(), 0, "commands", "").row()


def test_restarted_nodes_do_not_hide_the_growth_of_the_node_that_kept_running():
    memory_by_quarter = [(10, 10, 10), (100, 100, 100), (500, 500, 500), (120, 90, 90)]
    samples = [
        Sample(10 + 25 * it, memory, [50] * 3, [60] * 3, store_mb=70) for it, memory in enumerate(memory_by_quarter)
    ]
    missed = [(it.what, it.value) for it in compare_quarters(samples, 100) if not it.is_met]
    assert missed == [("memory of node 0, which never restarts", pytest.approx(1.2))]
    assert not any(it.is_met for it in compare_quarters(samples[:3], 100))


@pytest.mark.parametrize("store_by_quarter", [(50, 100, 150, 200), (0, 0, 0, 0)])
def test_a_backup_store_that_grows_or_stays_empty_misses_its_goal(store_by_quarter):
    samples = [Sample(10 + 25 * it, [40], [50], [60], store_mb=size) for it, size in enumerate(store_by_quarter)]
    assert [it.what for it in compare_quarters(samples, 100) if not it.is_met] == ["size of the backup store"]


def test_only_a_slow_load_is_padded_to_fill_the_history_in_the_first_quarter():
    assert compute_padding(500) == 0
    assert 5 * compute_padding(5) * 15 * 60 > 64e6


def test_no_fault_claims_to_have_hit_a_node_that_had_crashed(tmp_path):
    crashed = RunningNode(["false"], tmp_path)
    crashed.launch()
    crashed.kill()
    causes = [cause for description, cause in list_faults([crashed] * 3, None) if "store" not in description]
    assert len(causes) == 5
    for cause in causes:
        with pytest.raises(MissingProcess):
            cause()


@pytest.mark.faults
def test_a_minute_with_a_killed_node_loses_nothing_and_admits_that_it_reached_no_limit(tmp_path):
    program = tmp_path / "flowplane-engine"
    program.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m flowplane_engine "$@"\n')
    program.chmod(0o755)
    command = [sys.executable, "-m", "benchmark.endurance", program, "--minutes=1", "--fault-minutes=1", "--rate=5"]
    with TemporaryDirectory() as folder:
        run = subprocess.run(
            command,
            cwd=Path(__file__).parents[1],
            env={**os.environ, "TMPDIR": folder},
            capture_output=True,
            text=True,
            check=False,
        )
    assert "Node 1 is killed" in run.stdout, run.stderr
    assert "| acknowledged and lost | 0 commands |" in run.stdout, run.stderr
    assert " of 0 acknowledged orders" not in run.stdout
    assert "| backups that failed | 0 backups |" in run.stdout
    assert "| the log was trimmed | 0 times |" in run.stdout
    assert run.returncode == 1
