"""A cluster with damaged files reports the damage, and an operator salvages it by following the runbook."""

import json
import shutil

import pytest

from embedded.processes import run

pytestmark = [pytest.mark.chaos, pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(900)]


def test_a_lost_engine_log_is_reported_and_salvaged(stack):
    customer = stack.customer()
    created = customer.create_cluster()
    cluster_id = created["cluster"]["id"]
    customer.wait_for_operation(created["operation"])
    variables = customer.create_credential(cluster_id)
    for command in ("deploy", "leave-waiting"):
        assert stack.run_example(variables, command).returncode == 0
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster_id}/suspend"))
    data = stack.home.region / "local/engines" / cluster_id / "data"
    shutil.rmtree(data / "log/jetstream")

    failed = customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster_id}/resume"))

    assert (failed["state"], failed["error"]["code"]) == ("failed", "data_damaged")
    assert "Restore a backup into this cluster" in failed["error"]["message"]
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster_id}/suspend"))
    salvage = [stack.machine.binaries.engine / "flowplane-engine", "--data", data, "--salvage"]
    assert "0 lost" in run(salvage, purpose="Salvaging", cwd=data, env={}, account=stack.home.account)
    assert customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster_id}/resume"))["state"] == "succeeded"
    assert json.loads(stack.run_example(variables, "ship").stdout.splitlines()[-1])["fulfilled"] == 1
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))
