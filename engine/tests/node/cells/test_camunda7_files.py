"""An application with a tenant id, a deployed page and File variables works through the second cell."""

from base64 import b64encode

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.node.camunda7.client import RECEIVE, REVIEW, Api, model, typed
from tests.node.cells.cells import Cells

pytestmark = pytest.mark.faults

CONTENT = bytes(400_000)
SCAN = {"scan": typed("File", b64encode(CONTENT).decode(), filename="scan.pdf")}
TWO_HOURS_LATER = """
import runpy, time
read = time.time_ns
time.time_ns = lambda: read() + 7200 * 10**9
runpy.run_module("flowplane_engine", run_name="__main__")
"""


def test_a_file_stays_for_a_running_instance_and_makes_room_after_an_ended_one(tmp_path):
    with (
        Cells(tmp_path, "--view", "yes") as cluster,
        Api(cluster.nodes[0].port, retries=True) as first,
        Api(cluster.nodes[1].port, retries=True) as api,
    ):
        view = api.url.replace("engine-rest", "view/v1")
        api.send("PATCH", f"{view}/limits", json={"document_megabytes": 1}).raise_for_status()
        files = {"a.bpmn": model("order", RECEIVE, REVIEW), "a.html": b"<form/>"}
        deployment = api.deploy_files(files, tenant_id="north")["id"]
        by_cell = {}
        while len(by_cell) < 2:
            for client in (first, api):
                key = client.post("process-definition/key/order/tenant-id/north/start")["id"]
                by_cell[partition_of_key(int(key))] = key
        api.post("message", messageName="order", all=True, tenantId="north", processVariables=SCAN)
        api.post(f"process-instance/{by_cell[1]}/variables", modifications=SCAN)
        assert api.status(f"process-instance/{by_cell[1]}/variables", modifications=SCAN) == 400
        for key in api.ids("process-instance", tenantIdIn="north") - {by_cell[2]}:
            api.send("DELETE", f"process-instance/{key}").raise_for_status()
        assert api.send("GET", "user").status_code == 501
        cluster.wait_until(lambda: api.get(f"{view}/unsupported-calls")["items"])

        cluster.stop_all()
        cluster.start(0, 1, program=("-c", TWO_HOURS_LATER))

        cluster.wait_until(lambda: api.get(f"{view}/documents", name="scan")["total"] == 1)
        assert api.send("GET", f"process-instance/{by_cell[2]}/variables/scan/data").content == CONTENT
        assert [it["operation"] for it in api.get(f"{view}/unsupported-calls")["items"]] == ["GET /user"]
        assert api.send("DELETE", f"deployment/{deployment}").status_code == 400
        assert api.send("DELETE", f"deployment/{deployment}?cascade=true").status_code == 204
        assert api.get("process-instance") == api.get("deployment") == []
