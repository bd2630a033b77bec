"""A restore brings back unique business ids, with the locks and the waiting messages of its backup."""

import pytest
from tests.languages.bpmn.build import message, process, service_task, start
from tests.node.backup.store import back_up
from tests.node.process import NodeProcess
from tests.node.rest.client import assert_refused, result_of
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

PARTITIONS = "--partitions", "3"
ORDER = process(start(), service_task("pay"), [start("ordered", event=message("order")), "pay"])


def start_order(client, business_id):
    return client.send("POST", "process-instances", processDefinitionId="process", businessId=business_id)


def test_only_the_ids_of_the_backup_are_taken_after_a_restore(prefix, tmp_path):
    with NodeProcess(tmp_path / "data", *PARTITIONS, *prefix.options) as node, ViewClient(node.port) as client:
        client.deploy(ORDER)
        result_of(client.request("PATCH", "settings", json={"unique_business_ids": True}))
        key = result_of(start_order(client, "A-1"))["processInstanceKey"]
        client.post("messages/publication", name="order", businessId="A-1", timeToLive=3_600_000)
        assert back_up(node, 1) == "done"
        result_of(start_order(client, "B-2"))

    with NodeProcess(tmp_path / "new", *PARTITIONS, *prefix.restoring(1)) as node, ViewClient(node.port) as client:
        assert_refused(start_order(client, "A-1"), 409, key)
        result_of(start_order(client, "B-2"))
        client.post(f"process-instances/{key}/cancellation")
        assert_refused(start_order(client, "A-1"), 409, "is still running")
