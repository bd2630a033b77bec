"""On a real node, a repair by expression takes effect once, although the node dies before it confirms the change."""

import json
from contextlib import suppress

import httpx
import pytest
from tests.languages.bpmn import build as b
from tests.node.cells.cells import Cells
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

DYING = """
import os
from flowplane_engine.__main__ import main
from flowplane_engine.node.gateway.calls.variable_changes import change_variables
from flowplane_engine.support.replies import Reply
write = change_variables.handler
async def die(written):
    if written:
        await written
    os.kill(os.getpid(), 9)
def change(partition, request):
    return Reply(die({is_written} and write(partition, request)), None)
object.__setattr__(change_variables, "handler", change)
main()
"""
CHECK = b.process(b.start(), b.exclusive("check"), b.when("=total > 100"), b.service_task("pay"))


@pytest.mark.parametrize(("kind", "is_written"), [("retry", True), ("retry", False), ("set_variables", True)])
def test_an_expression_is_applied_once(tmp_path, kind, is_written):
    with Cells(tmp_path, "--view", "yes", cells=1, program=("-c", DYING.format(is_written=is_written))) as cluster:
        cluster.deploy(CHECK if kind == "retry" else b.process(b.start(), b.service_task("pay")))
        key = cluster.create({"total": 2})
        cluster.wait_for_views()
        action = {"type": kind, "expressions": {"total": "total * 100"}}
        with ViewClient(cluster.nodes[0].port) as client, suppress(httpx.TransportError):
            cluster.wait_until(client.keys)
            result_of(client.request("POST", "repairs", json={"action": action, "instances": [key]}))
        cluster.nodes[0].wait()

        cluster.start(0)

        with ViewClient(cluster.nodes[0].port, retries=True) as client:
            cluster.wait_until(lambda: client.ask("repairs/1")["state"] == "done")
            assert client.ask("repairs/1")["succeeded_count"] == 1
        assert json.loads(cluster.wait_for_jobs("pay", [key])[key].variables) == {"total": 200}
