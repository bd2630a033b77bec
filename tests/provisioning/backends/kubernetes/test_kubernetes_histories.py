"""The engine's promises hold under faults in pods too. The workload, faults and checker are in `engine/tests/chaos`."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from provisioning.backends.kubernetes.settings import KubernetesSettings
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully
from tests.provisioning.backends.kubernetes_harness import (
    CHECKOUT,
    REPLICATED,
    KubernetesHarness,
    node_address,
    real_region,
)

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine, pytest.mark.chaos, pytest.mark.timeout(12 * 3600)]

# The view gets a quarter of the disk, and must not delete history for space. The volumes count as memory here.
SIZE = replace(REPLICATED, memory_mib=1024, disk_mib=1024)


def prepare_for_faults(region: KubernetesSettings, receiver_address: str) -> KubernetesSettings:
    network = f"{receiver_address}/32"
    environment = {
        # Lets the faults shift a node's clock, with a module on its volume.
        "PYTHONPATH": "/opt/engine:/opt/packages:/volume",
        "SSL_CERT_FILE": "/volume/receiver.crt",
        "FLOWPLANE_ENGINE_WEBHOOK_NETWORKS": network,
        "FLOWPLANE_ENGINE_ALERT_DELAY": "1",
    }
    values = {
        "extraEnv": [{"name": name, "value": value} for name, value in environment.items()],
        "networkPolicy": {**region.values["networkPolicy"], "extraEgress": [{"to": [{"ipBlock": {"cidr": network}}]}]},
    }
    return replace(region, values={**region.values, **values})


def test_every_fault_and_then_random_ones(kubernetes: Kubernetes, tmp_path: Path) -> None:
    with real_region(kubernetes, tmp_path) as region:
        receiver_address = node_address(kubernetes)
        harness = KubernetesHarness(prepare_for_faults(region, receiver_address), kubernetes)
        with new_cluster(harness, size=SIZE) as desired:
            reconcile_fully(harness, desired)
            pods = {
                "namespace": harness.namespace(desired).name,
                "address": f"{desired.host_name}:443",
                "authority": str(region.ca_cert),
                "receiver_address": receiver_address,
                # A node checks tokens by its own clock.
                "token": harness.issuer.token(desired.audience, lifetime_seconds=24 * 3600, iat=1),
            }
            command = [sys.executable, "-u", "-m", "tests.chaos.run", tmp_path, "all", "--pods", json.dumps(pods)]
            command += ["--view", "--seed", os.environ.get("SEED") or "1", "--kills", os.environ.get("KILLS") or "50"]

            status = subprocess.run(command, cwd=CHECKOUT / "engine", check=False).returncode

    assert status == 0, f"See the output, and {tmp_path}."
