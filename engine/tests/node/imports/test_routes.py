"""The routes of an import on a node with two partitions."""

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.node.routes import import_routes
from flowplane_engine.protocol.refusals import Refused
from tests.core.imports.sources import order
from tests.node.camunda7.client import Api
from tests.node.imports.engines import CLUSTER_ID, Engines
from tests.node.imports.steps import FILE, commit, encode_documents, send_step, stage
from tests.node.process import PAGING_ALL, NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

NAMES = list("abcdefgh")


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data", "--partitions", "2", program=PAGING_ALL) as node:
        yield node


@pytest.mark.product
def test_an_import_outlasts_a_kill_of_the_node_and_takes_only_its_own_steps(node):
    with ViewClient(node.port) as client:
        stage(client, *map(order, NAMES))
    node.kill()
    node.start()

    with ViewClient(node.port) as client, Api(node.port) as api:
        assert not any(it["is_changed"] or it["refusal"] for it in stage(client, *map(order, NAMES)))
        first = result_of(client.request("GET", "import/instances", limit=5))
        listed = (
            first["items"] + result_of(client.request("GET", "import/instances", cursor=first["next_cursor"]))["items"]
        )
        assert [it["id"] for it in listed] == NAMES
        assert {partition_of_key(int(it["instance_key"])) for it in listed} == {1, 2}
        refused = [
            send_step(client, "", import_id="second", source={}),
            send_step(client, "/abort", import_id="second"),
            send_step(client, "/commit", staged_count=7),
            send_step(client, "/finish"),
            send_step(client, "/closure"),
        ]
        assert {response.status_code for response in refused} == {409}
        commit(client, 8)
        assert sorted(task["processInstanceId"] for task in api.fetch("ship")) == NAMES


@pytest.mark.product
def test_a_dry_run_names_what_is_wrong_with_each_document(node):
    deep = order("deep")
    for _ in range(100):
        deep = order("deep", called=[deep])
    documents = order("good"), {"id": "empty"}, order("a/b"), order("time", startTime="noon"), deep
    with ViewClient(node.port) as client:
        tried = send_step(
            client, "/instances", documents_base64=encode_documents(*documents), files=[FILE], dry_run=True
        )
        nameless = send_step(client, "/instances", documents_base64=encode_documents([]), dry_run=True)

    refusals = {it["id"]: it["refusal"] for it in result_of(tried)["items"]}
    assert refusals.pop("good") == ""
    expected = {"empty": "definitionId", "a/b": "cannot be kept", "time": "cannot be read", "deep": "nested"}
    assert all(expected[name] in refusals[name] for name in expected), refusals
    assert nameless.status_code == 400


@pytest.mark.product
def test_an_import_whose_source_is_gone_is_aborted_and_the_change_log_says_so(tmp_path):
    options = "--keep-source", "--new-address", "--yes"
    node = NodeProcess(tmp_path / "data", "--view", "yes")
    with node, ViewClient(node.port) as client, Api(node.port, retries=True) as api:
        stage(client, order("a"))

        result = Engines(None, api).invoke("abort", CLUSTER_ID, f"http://127.0.0.1:{node.port}/gone", *options)

        assert result.exit_code == 0, result.output
        assert "may still be suspended" in result.stdout
        assert result_of(client.request("GET", "import"))["phase"] is None
        assert api.get("process-instance") == api.get("process-definition") == []
        notes = [change["note"] for change in result_of(client.request("GET", "changes"))["items"]]
        assert notes == ["The import from Camunda 7 was aborted.", "Imported from Camunda 7."]


@pytest.mark.parametrize("lacking", ["workflows:read", "workflows:write", "models:write"])
def test_a_credential_needs_the_rights_to_deploy_and_to_change_instances(lacking):
    scopes = frozenset({"credential", "workflows:read", "workflows:write", "models:write"})
    for route in import_routes.change.routes:
        route.check_scopes(scopes)
        with pytest.raises(Refused, match=lacking):
            route.check_scopes(scopes - {lacking})
