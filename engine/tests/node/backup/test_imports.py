"""A backup has an open import, which the restored cluster can commit."""

import pytest
from tests.core.imports.sources import order
from tests.node.backup.store import back_up
from tests.node.camunda7.client import Api
from tests.node.imports.steps import commit, stage
from tests.node.process import NodeProcess
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults


def test_a_restored_copy_stays_suspended_until_the_commit(prefix, tmp_path):
    with NodeProcess(tmp_path / "data", *prefix.options) as node, ViewClient(node.port) as client:
        stage(client, order("a"))
        assert back_up(node, 1) == "done"

    with (
        NodeProcess(tmp_path / "restored", *prefix.restoring(1, 8), "--view", "yes") as restored,
        ViewClient(restored.port) as client,
        Api(restored.port, retries=True) as api,
    ):
        assert api.fetch("ship") == []
        assert not stage(client, order("a"))[0]["is_changed"]
        commit(client, 1)
        (task,) = api.fetch("ship")
        assert task["id"] == "task-a1"
        assert api.report(task, "complete") == 204
