"""What /engine-rest has stored survives a restore and a move, and a sealed cluster takes no request."""

import httpx
import pytest
from flowplane_engine.core.partitioning import PARTITION_SHIFT
from tests.node.backup.moves import launched, seal, unseal, wait_until_sealed
from tests.node.backup.store import back_up
from tests.node.camunda7.client import EACH_TYPE, Api, external, model, typed
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults


def test_types_and_locks_survive_a_restore_and_a_move(node, prefix, tmp_path):
    with Api(node.port) as api:
        # The fixture has deployed a model with the first key, and without a tenant id.
        api.send("DELETE", f"deployment/{(1 << PARTITION_SHIFT) + 1}").raise_for_status()
        deployment = api.deploy_files({"a.bpmn": model("order", external("pay")), "a.png": b"image"}, tenant_id="north")
        variables = EACH_TYPE | {"scan": typed("File", "aGk=", filename="a.txt")}
        instance = api.post("process-definition/key/order/tenant-id/north/start", variables=variables)["id"]
        (task,) = api.fetch("pay")
        assert back_up(node, 1) == "done"
        seal(node, 7)
        with pytest.raises(httpx.TransportError):
            api.report(task, "complete")
        assert back_up(node, 2) == "done"
    node.kill()

    def check(successor):
        with Api(successor.port, retries=True) as api:
            assert api.variables(instance) == EACH_TYPE | {"scan": typed("File", None, filename="a.txt")}
            assert api.send("GET", f"process-instance/{instance}/variables/scan/data").content == b"hi"
            assert api.send("GET", "process-definition/key/order/tenant-id/north/diagram").content == b"image"
            assert len(api.get(f"deployment/{deployment['id']}/resources")) == 2
            assert [api.report(task, "complete", workerId=worker) for worker in ("bob", "ada")] == [400, 204]

    with launched(tmp_path / "moved", *prefix.restoring(2, 7), "--prefetch", "1") as moved:
        wait_until_sealed(moved, 7)
        unseal(moved, 7)
        check(moved)
    with NodeProcess(tmp_path / "restored", *prefix.restoring(1, 8)) as restored:
        check(restored)
