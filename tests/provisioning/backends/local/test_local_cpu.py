"""A local node's CPU share becomes its weight in the kernel's scheduler."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from tests.provisioning.backends.conftest import SMALL


@pytest.mark.parametrize(("cpu_millis", "niceness"), [(100, 3), (200, 0), (1000, -7)])
def test_a_node_starts_with_the_weight_that_its_launcher_may_give(harness, cpu_millis, niceness):
    allowed = int(subprocess.run(["nice", "-n", str(niceness), "nice"], capture_output=True, check=True).stdout)

    pid = harness.start(harness.desired(size=replace(SMALL, cpu_millis=cpu_millis))).process.pid

    assert os.getpriority(os.PRIO_PROCESS, pid) == allowed
    session = Path(f"/proc/{pid}/autogroup")
    if session.exists() and allowed != os.nice(0):
        assert session.read_text().split()[-1] == str(niceness)
