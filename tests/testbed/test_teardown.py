"""Destroying a testbed stops all its processes and leaves the host unchanged.

These tests already run inside a testbed, so the testbeds that they create are nested.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.kubernetes import eventually
from tests.testbed.machines import groups, machine
from tools.testbed.bed import Bed

pytestmark = [pytest.mark.kubernetes]


def command(home: Path, *arguments: str) -> list[str]:
    return [sys.executable, "-m", "tools.testbed", "--home", str(home), *arguments]


def diff_lines(lines: list[str], others: list[str]) -> list[str]:
    """Return the lines that occur more often in one list than in the other."""
    more, less = Counter(lines), Counter(others)
    return sorted([*(more - less), *(less - more)])


@pytest.fixture
def home() -> Iterator[Path]:
    """A short path for a testbed with a node. Socket paths are limited to 107 characters, and a pod's are deep."""
    with TemporaryDirectory(prefix="bed-") as folder:
        yield Path(folder, "bed")


@pytest.mark.parametrize(
    ("tier", "is_killed"),
    [
        pytest.param("all", False, marks=pytest.mark.chaos),
        ("control", True),
        pytest.param("node", True, marks=pytest.mark.chaos),
    ],
)
def test_a_testbed_leaves_nothing_behind(home: Path, tier: str, is_killed: bool) -> None:
    group = Bed(home).control_group
    with machine() as host:
        processes, network, state = host.processes(), host.network(), host.state()
        try:
            host.run(*command(home, "up", "--frugal", tier))
            assert "kube-apiserver" in host.run(*command(home, "status"))
            assert len(host.processes()) > len(processes)
            assert bool(groups(group))
            # The host is also unchanged while the testbed runs.
            assert diff_lines(host.network(), network) == []
            assert diff_lines(host.state(), state) == []
            if is_killed:
                host.run("kill", "-KILL", str(json.loads(Bed(home).init_file.read_text())["pid"]))
                assert eventually(lambda: host.processes() == processes), "only files are left to remove"
        finally:
            host.run(*command(home, "down"))
        assert host.processes() == processes
        assert diff_lines(host.network(), network) == []
        assert diff_lines(host.state(), state) == []
        assert not groups(group)
        assert not home.exists()
        # `down` is idempotent.
        host.run(*command(home, "down"))


def test_machine_ignores_a_deleted_outer_pod_but_reports_a_new_mount() -> None:
    with TemporaryDirectory(dir="/run") as pod_folder:
        subprocess.run(["mount", "-t", "tmpfs", "pod", pod_folder], check=True)
        with machine() as host:
            state = host.state()
            subprocess.run(["umount", pod_folder], check=True)
            Path(pod_folder).rmdir()
            assert diff_lines(host.state(), state) == []

            host.run("mount", "-t", "tmpfs", "leak", "/run")
            assert any(line.startswith("leak /run ") for line in diff_lines(host.state(), state))


def test_folder_without_the_marker_is_not_deleted(tmp_path: Path) -> None:
    (tmp_path / "precious").touch()
    argv = [sys.executable, "-m", "tools.testbed", "--home", str(tmp_path), "down"]
    result = subprocess.run(argv, check=False, capture_output=True, text=True)
    assert result.returncode == 1
    assert "Refusing to delete" in result.stderr
    assert (tmp_path / "precious").exists()
