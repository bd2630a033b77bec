"""Types and locks of /engine-rest survive a restore and a move, and a sealed cluster takes no request."""

import httpx
import pytest
from tests.node.backup.moves import launched, seal, unseal, wait_until_sealed
from tests.node.backup.store import back_up
from tests.node.camunda7.client import EACH_TYPE, Api, external, model
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults


def test_types_and_locks_survive_a_restore_and_a_move(node, prefix, tmp_path):
    with Api(node.port) as api:
        api.deploy(model("order", external("pay")))
        instance = api.start("order", variables=EACH_TYPE)
        (task,) = api.fetch("pay")
        assert back_up(node, 1) == "done"
        seal(node, 7)
        with pytest.raises(httpx.TransportError):
            api.report(task, "complete")
        assert back_up(node, 2) == "done"
    node.kill()

    def check(successor):
        with Api(successor.port, retries=True) as api:
            assert api.variables(instance) == EACH_TYPE
            assert [api.report(task, "complete", workerId=worker) for worker in ("bob", "ada")] == [400, 204]

    with launched(tmp_path / "moved", *prefix.restoring(2, 7), "--prefetch", "1") as moved:
        wait_until_sealed(moved, 7)
        unseal(moved, 7)
        check(moved)
    with NodeProcess(tmp_path / "restored", *prefix.restoring(1, 8)) as restored:
        check(restored)
