"""The engine's promises hold under faults in pods too. The workload, faults and checker are in `engine/tests/chaos`."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kubernetes import Kubernetes
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully
from tests.provisioning.backends.kubernetes_harness import CHECKOUT, REPLICATED, KubernetesHarness, real_region

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine, pytest.mark.chaos, pytest.mark.timeout(12 * 3600)]

# Lets the faults shift a node's clock, with a module on its volume.
PYTHON_PATH = {"name": "PYTHONPATH", "value": "/opt/engine:/opt/packages:/volume"}


def test_every_fault_and_then_random_ones(kubernetes: Kubernetes, tmp_path: Path) -> None:
    with real_region(kubernetes, tmp_path) as region:
        harness = KubernetesHarness(replace(region, values={**region.values, "extraEnv": [PYTHON_PATH]}), kubernetes)
        with new_cluster(harness, size=REPLICATED) as desired:
            reconcile_fully(harness, desired)
            pods = {
                "namespace": harness.namespace(desired).name,
                "address": f"{desired.host_name}:443",
                "authority": str(region.ca_cert),
                # A node checks tokens by its own clock.
                "token": harness.issuer.token(desired.audience, lifetime_seconds=24 * 3600, iat=1),
            }
            command = [sys.executable, "-u", "-m", "tests.chaos.run", tmp_path, "all", "--pods", json.dumps(pods)]
            command += ["--seed", os.environ.get("SEED") or "1", "--kills", os.environ.get("KILLS") or "50"]

            status = subprocess.run(command, cwd=CHECKOUT / "engine", check=False).returncode

    assert status == 0, f"See the output, and {tmp_path}."
