"""Job limits with their taken places, priorities, cluster variables and suspensions survive a restore and a move."""

import pytest
from tests.languages.bpmn.build import job_priority, message, process, receive_task, service_task, start
from tests.node.backup.moves import launched, seal, unseal, wait_until_sealed
from tests.node.backup.store import back_up
from tests.node.process import NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

PARTITIONS = "--partitions", "3"


def wait_for_job(client):
    poll = {"type": "call", "timeout": 3_600_000, "maxJobsToActivate": 9, "requestTimeout": 60_000}
    (job,) = client.post("jobs/activation", **poll)["jobs"]
    return job


def check(node, held):
    with ViewClient(node.port) as client:
        for _ in range(3):
            client.start()
        for _ in range(3):
            assert client.take_jobs("call") == []
            client.post(f"jobs/{held['jobKey']}/completion")
            held = wait_for_job(client)
            assert held["priority"] == 7


def test_flow_control_survives_a_restore_and_a_move(prefix, tmp_path):
    with NodeProcess(tmp_path / "data", *PARTITIONS, *prefix.options) as node, ViewClient(node.port) as client:
        client.post("cluster-variables/global", name="RANK", value=7)
        result_of(client.request("POST", "job-limits", json={"type": "call", "concurrent_jobs": 1}))
        client.deploy(process(start(), service_task("call", extensions=job_priority("=camunda.vars.env.RANK"))))
        client.start()
        held = wait_for_job(client)
        assert back_up(node, 1) == "done"
        seal(node, 7)
        assert back_up(node, 2) == "done"

    with launched(tmp_path / "moved", *PARTITIONS, *prefix.restoring(2, 7), "--prefetch", "1") as moved:
        wait_until_sealed(moved, 7)
        unseal(moved, 7)
        check(moved, held)
    with NodeProcess(tmp_path / "restored", *PARTITIONS, *prefix.restoring(1, 8)) as restored:
        check(restored, held)


def test_a_suspension_its_message_and_a_paused_job_type_survive_a_restore(prefix, tmp_path):
    with NodeProcess(tmp_path / "data", *PARTITIONS, *prefix.options) as node, ViewClient(node.port) as client:
        client.deploy(process(start(), receive_task("wait", message("paid", '="o-1"')), service_task("call")))
        key = client.start()
        client.post(f"process-instances/{key}/suspension")
        client.post("messages/publication", name="paid", correlationKey="o-1", variables={"amount": 5})
        result_of(client.request("POST", "job-limits", json={"type": "call", "is_paused": True}))
        assert back_up(node, 1) == "done"

    with NodeProcess(tmp_path / "new", *PARTITIONS, *prefix.restoring(1)) as node, ViewClient(node.port) as client:
        client.post(f"process-instances/{key}/resumption")
        assert client.take_jobs("call") == []
        result_of(client.request("POST", "job-limits/deletion", json={"type": "call"}))
        assert wait_for_job(client)["variables"] == {"amount": 5}
