"""Tests only use a cluster that is marked for testing, and explain why they reject any other."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.kubernetes import VARIABLE

pytestmark = [pytest.mark.kubernetes]
PROGRAM = "from tests.kubernetes import marked_cluster\nprint(marked_cluster().kubeconfig)"
CHOOSE = (sys.executable, "-c", PROGRAM)


class NestedTestbed:
    """A separate testbed, whose marker the tests may delete."""

    def __init__(self, home: Path) -> None:
        self._testbed = [sys.executable, "-m", "tools.testbed", "--home", str(home)]

    def testbed(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self._testbed, *arguments], check=False, capture_output=True, text=True)

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Run a command whose `KUBECONFIG` and `TESTBED_KUBECONFIG` point to this cluster."""
        return self.testbed("run", "--", *command)


@pytest.fixture(scope="module")
def inside(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NestedTestbed]:
    testbed = NestedTestbed(tmp_path_factory.mktemp("marker") / "bed")
    up = testbed.testbed("up", "control")
    assert up.returncode == 0, up.stderr
    yield testbed
    testbed.testbed("down")


def test_marked_cluster_is_used(inside: NestedTestbed) -> None:
    assert inside.run(*CHOOSE).stdout.strip().endswith("admin.kubeconfig")


def test_kubeconfig_from_the_shell_is_ignored(inside: NestedTestbed) -> None:
    """Setting KUBECONFIG does not give tests permission to use a cluster, even one with the marker."""
    as_in_a_shell = ("env", "--unset", VARIABLE)
    assert inside.run(*as_in_a_shell, "kubectl", "get", "--raw", "/readyz").stdout == "ok"
    refused = inside.run(*as_in_a_shell, *CHOOSE)
    assert refused.returncode != 0
    assert "There is no Kubernetes cluster for this test: run `make test-kubernetes`" in refused.stderr


def test_unmarked_cluster_is_rejected(inside: NestedTestbed) -> None:
    """Must run last: it deletes the marker."""
    inside.run("kubectl", "-n", "kube-system", "delete", "configmap", "flowplane-testbed")
    refused = inside.run(*CHOOSE)
    assert refused.returncode != 0
    assert "is not marked as a test cluster" in refused.stderr
    assert inside.run("kubectl", "get", "--raw", "/readyz").stdout == "ok"
