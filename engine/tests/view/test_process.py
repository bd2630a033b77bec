"""The view as a process beside real nodes: it follows them, and is never in their way."""

import json
import shutil
import sqlite3
from contextlib import closing

import pytest
from tests.languages.bpmn.build import catch, end, message, process, service_task, start
from tests.node.cluster.nodes import Cluster
from tests.node.gateway.tokens import AUDIENCE, Issuer
from tests.node.process import ONE_TASK, ROOT, NodeProcess
from tests.node.rest.client import assert_refused
from tests.node.small_disk import mounted
from tests.view.client import ViewClient, find_view, has_ended
from tests.view.events.sending import create_key, event, post, send, wait_for_status

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

CANARY = "canary-7f3a"


def truncate_log(node, client):
    """Start two instances, each followed by a snapshot."""
    keys = []
    for _ in range(2):
        keys.append(client.start())
        assert node.request("/snapshot", "POST")[0] == 200
    return keys


def test_the_view_starts_with_the_first_deployment_and_ends_with_its_node(node, client):
    assert (find_view(node), node.status()["view"]) == (None, "idle")
    client.deploy(ONE_TASK)
    key = client.start(secret=CANARY)
    view = wait_until(lambda: find_view(node))
    assert client.keys(variable=f"secret = {CANARY}") == [key]
    assert client.request("GET", f"instances/{CANARY}").status_code == 400

    client.take_jobs("idle")
    (worker,) = wait_until(lambda: [it for it in client.ask("job-types")["items"] if it["workers"]])
    assert (worker["type"], worker["workers"][0]["is_connected"]) == ("idle", True)

    node.kill()
    wait_until(lambda: has_ended(view))
    node.start()
    assert not client.ask(f"instances/{key}")["is_partial"]
    assert CANARY not in node.errors
    assert "ERROR" not in node.errors


def test_the_engine_serves_while_its_view_hangs_and_keeps_the_log_for_it(node, client):
    client.deploy(ONE_TASK)
    first = client.start()
    wait_until(lambda: node.status()["view"] == "current" and not node.status()["unviewed_records"])
    view = find_view(node)
    view.suspend()
    keys = [first, *truncate_log(node, client), *truncate_log(node, client)]
    assert node.status()["unviewed_records"] == 4
    view.kill()
    instances = client.ask("instances", order="asc")["items"]
    assert [(it["key"], it["is_partial"]) for it in instances] == [(key, False) for key in keys]


def test_a_damaged_file_and_a_request_rebuild_it_from_snapshot_and_log(node, client):
    client.deploy(ONE_TASK)
    keys = [client.start(), *truncate_log(node, client)]
    assert client.keys(order="asc") == keys
    node.stop()
    for file in (node.folder / "view").iterdir():
        file.write_bytes(b"damage" * 1000)
    node.start()
    assert client.keys(order="asc") == keys
    assert [it.read_bytes()[:6] for it in node.folder.glob("view.damaged-*/view.db")] == [b"damage"]
    assert [it["summary"] for it in client.ask("stalls")["items"]] == ["The file view.db was damaged"]

    wait_until(lambda: not node.status()["unviewed_records"])
    keys += truncate_log(node, client)
    performance = f"processes/{client.ask('processes')['items'][0]['process_id']}/performance"
    started_count = client.ask(performance)["summary"]["started_count"]
    assert client.request("POST", "rebuild").json()["view"]["state"] == "rebuilding"
    instances = client.ask("instances", order="asc")["items"]
    assert [it["key"] for it in instances] == keys
    assert (instances[0]["is_partial"], instances[-1]["is_partial"]) == (True, False)
    assert client.ask(performance)["summary"]["started_count"] == started_count > 0


def test_a_view_of_another_log_is_not_continued(node, client, tmp_path):
    with NodeProcess(tmp_path / "other", "--view", "yes") as other, ViewClient(other.port) as other_client:
        other_client.deploy(ONE_TASK)
        other_client.start(origin="other")
        assert other_client.keys()
    shutil.copytree(other.folder / "view", node.folder / "view")
    node.deploy()
    node.create({"origin": "own"})
    node.create({"origin": "own"})
    assert (len(client.keys(variable="origin = own")), client.keys(variable="origin = other")) == (2, [])


def test_the_view_pauses_before_the_engine_lacks_space(tmp_path):
    with mounted(tmp_path, 192) as disk:
        options, wrapper = ("--view", "yes", "--disk-reserve", "16"), [*disk.enter, "env", "-C", ROOT]
        with NodeProcess(disk.path / "data", *options, wrapper=wrapper) as node, ViewClient(node.port) as client:
            client.deploy(ONE_TASK)
            keys = [client.start()]
            assert client.keys() == keys
            disk.fill(free_megabytes=28)
            keys.append(client.start())
            wait_until(lambda: node.status()["view"] == "no_space")
            (stall,) = client.request("GET", "stalls").json()["items"]
            assert (stall["reason"], node.status()["reason"]) == ("lagging_view", "")
            assert_refused(client.send("GET", f"process-instances/{keys[0]}"), 503, "no_space")
            disk.free()
            assert client.keys(order="asc") == keys


def test_a_token_for_the_view_has_its_scopes_and_opens_nothing_else(tmp_path):
    issuer = Issuer(tmp_path / "keys.json")
    options = "--view", "yes", "--token-keys", str(issuer.path), "--audience", AUDIENCE
    reader = issuer.token(aud=[f"{AUDIENCE}/view"], scope="workflows:read")
    with NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port) as client:
        assert_refused(client.request("GET", "overview"), 401, "needs an access token")
        assert_refused(client.request("GET", "overview", token=issuer.token(aud=["other/view"])), 401, "another engine")
        wait_until(lambda: client.request("GET", "overview", token=reader).status_code == 200)
        assert_refused(client.request("POST", "rebuild", token=reader), 403, "workflows:write")
        assert_refused(
            client.http.get("topology", headers={"authorization": f"Bearer {reader}"}), 401, "only the history"
        )
        search = client.http.post("variables/search", headers={"authorization": f"Bearer {reader}"})
        assert_refused(search, 401, "only the history")
        assert_refused(client.request("GET", "v2/1", token=reader), 404, "The view has no")
        writer = issuer.token(aud=[f"{AUDIENCE}/scoped"], scope="workflows:write")
        assert_refused(client.request("POST", "rebuild", token=writer), 403, "data:erase")
        assert client.request("POST", "rebuild", token=issuer.token()).status_code == 200
        assert_refused(post(client, event(1)), 401, "needs an access token")
        assert send(client, event(1), {"authorization": f"Bearer {issuer.token()}"}) == (1, 0)
        assert_refused(client.request("GET", "nodes"), 401, "needs an access token")
        nodes = client.request("GET", "nodes", token=issuer.token(aud=[f"{AUDIENCE}/view"]))
        assert nodes.json() == {"items": [{"id": 0, "leads": [1]}]}

        sender, worker = (issuer.token(aud=f"{AUDIENCE}/scoped", scope=it) for it in ("messages:publish", "jobs:work"))
        assert send(client, event(2), {"authorization": f"Bearer {sender}"}) == (1, 0)
        for method, path in (("POST", "events"), ("GET", "nodes"), ("GET", "archive"), ("GET", "exports")):
            assert_refused(client.request(method, path, token=worker), 403, "lacks the scope")
        assert node.request("/revocations?after=0&through=1&items=fpc_client", "POST")[0] == 400
        assert node.request("/revocations?after=0&through=1&items=fpc_client:1", "POST")[0] == 200
        node.kill()
        node.start()
        assert_refused(client.request("GET", "nodes", token=sender), 401, "was revoked")


def test_an_engine_without_a_view_says_so(tmp_path):
    with NodeProcess(tmp_path / "data") as node, ViewClient(node.port) as client:
        assert_refused(client.request("GET", "overview"), 501, "--view no")
        assert_refused(client.send("GET", "process-instances/1"), 501, "--view no")
        assert client.request("GET", "nodes").status_code == 200


def check_reads_see_commands(cluster, writer):
    for node_id, node in cluster.nodes.items():
        with ViewClient(node.port, retries=True) as reader:
            for number in range(4):
                key = writer.start(id=(order := f"{node_id}-{number}"))
                assert reader.get(f"process-instances/{key}")["state"] == "ACTIVE"
                sent = writer.post("messages/correlation", name="paid", correlationKey=order)
                found = reader.post("correlated-message-subscriptions/search", filter={"processInstanceKey": key})
                assert [it["messageKey"] for it in found["items"]] == [sent["messageKey"]]


def test_a_get_returns_a_whole_value_or_says_that_it_cannot(node, client):
    client.deploy(ONE_TASK)
    # As JSON within JSON, it is larger than a message between nodes.
    key = client.start(quotes=(quotes := '"' * 1_600_000))
    path = f"variables/{client.post('variables/search')['items'][0]['variableKey']}"
    assert json.loads(client.get(path)["value"]) == quotes
    with closing(sqlite3.connect(node.folder / "view/view.db", isolation_level=None, timeout=60)) as database:
        database.execute("DELETE FROM large_values")
    assert json.loads(client.get(path)["value"]) == quotes
    client.post(f"process-instances/{key}/cancellation")
    assert_refused(client.send("GET", path), 410, "only the start")


def test_every_node_of_a_cluster_answers_for_all_partitions(tmp_path):
    model = process(start(), catch("paid", message("paid", "=id")), service_task("pack"), end())
    with Cluster(tmp_path, "--view", "yes") as cluster, ViewClient(cluster.nodes[2].port, retries=True) as client:
        cluster.deploy(model)
        keys = {cluster.create({"id": str(number)}) for number in range(6)}
        assert len({key >> 51 for key in keys}) > 1
        for number in range(6):
            cluster.publish("paid", str(number))
        wait_until(lambda: keys <= set(map(int, client.keys(element="pack"))))
        # A view that is still starting would not hear of this single poll.
        client.take_jobs("idle")
        wait_until(lambda: "idle" in [it["type"] for it in client.ask("job-types")["items"]])
        check_reads_see_commands(cluster, client)
        nodes = client.request("GET", "nodes").json()["items"]
        assert sorted(node["id"] for node in nodes) == [0, 1, 2]
        assert sorted(partition for node in nodes for partition in node["leads"]) == [1, 2, 3]
        headers = {f"ce-{name}": value for name, value in event(1).items()} | {"content-type": "text/plain"}
        assert send(client, b"12", headers) == (1, 0)
        assert sum(send(client, [event(1, data="x" * 250_000)] * 16)) == 16
        assert [it["data"] for it in client.ask("events")["items"]] == ["12"]
        (_, kept), (path, revoked) = (create_key(client, it) for it in ("kept", "revoked"))
        client.request("DELETE", path)
        for node in cluster.nodes.values():
            with ViewClient(node.port) as sender:
                wait_for_status(sender, kept, 200)
                wait_for_status(sender, revoked, 401)
