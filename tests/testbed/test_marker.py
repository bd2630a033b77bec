"""Tests only use a cluster that is marked for testing, and explain why they reject any other.

They run on a second control plane, whose marker they may delete.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.kubernetes import VARIABLE
from tools.testbed.bed import Bed

pytestmark = [pytest.mark.kubernetes]
PROGRAM = "from tests.kubernetes import marked_cluster\nprint(marked_cluster().kubeconfig)"
CHOOSE = (sys.executable, "-c", PROGRAM)
TESTBED = (sys.executable, "-m", "tools.testbed")


def run_testbed(*arguments: str) -> str:
    """Run a subcommand that must succeed, and return its output."""
    result = subprocess.run([*TESTBED, *arguments], check=False, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    return result.stdout


def list_processes(bed: Bed) -> tuple[str, list[tuple[str, str]]]:
    """Return the record of the init process, and the components with their PIDs."""
    return bed.init_file.read_text(), re.findall(r"^  (\S+) +process +(\d+)", run_testbed("status"), re.MULTILINE)


def run_on_second(*command: str) -> subprocess.CompletedProcess[str]:
    """Run a command whose `KUBECONFIG` and `TESTBED_KUBECONFIG` point to the second control plane."""
    argv = [*TESTBED, "run", "--name", "second", "--", *command]
    return subprocess.run(argv, check=False, capture_output=True, text=True)


@pytest.fixture(scope="module", autouse=True)
def bed() -> Iterator[Bed]:
    """The running testbed, with a second control plane. Deleting that must leave the first."""
    running = Bed(Path(os.environ["TESTBED_HOME"]))
    assert running.is_inside(), "these tests must run inside a testbed"
    try:
        run_testbed("up", "--frugal", "simulated", "--name", "second", "--nodes", "1")
        yield running
    finally:
        run_testbed("down", "--name", "second")
    status = run_testbed("status")
    assert "'default'" in status
    assert "'second'" not in status


def test_a_second_control_plane_runs_beside_the_first(bed: Bed) -> None:
    before = list_processes(bed)
    assert [name for name, _ in before[1]].count("kube-apiserver") == 2
    # `up` is idempotent.
    run_testbed("up", "control", "--name", "second")
    assert list_processes(bed) == before
    assert run_on_second("kubectl", "get", "nodes", "-o", "name").stdout.split() == ["node/simulated-0"]


def test_marked_cluster_is_used() -> None:
    assert run_on_second(*CHOOSE).stdout.strip().endswith("admin.kubeconfig")


def test_kubeconfig_from_the_shell_is_ignored() -> None:
    """Setting KUBECONFIG does not give tests permission to use a cluster, even one with the marker."""
    as_in_a_shell = ("env", "--unset", VARIABLE)
    assert run_on_second(*as_in_a_shell, "kubectl", "get", "--raw", "/readyz").stdout == "ok"
    refused = run_on_second(*as_in_a_shell, *CHOOSE)
    assert refused.returncode != 0
    assert "There is no Kubernetes cluster for this test: run `make test-kubernetes`" in refused.stderr


def test_unmarked_cluster_is_rejected() -> None:
    """Must run last: it deletes the marker."""
    run_on_second("kubectl", "-n", "kube-system", "delete", "configmap", "flowplane-testbed")
    refused = run_on_second(*CHOOSE)
    assert refused.returncode != 0
    assert "is not marked as a test cluster" in refused.stderr
    assert run_on_second("kubectl", "get", "--raw", "/readyz").stdout == "ok"
