"""Workers of Camunda 7, the node's own routes, repairs and manual actions reach both cells of a real cluster."""

from base64 import b64decode, b64encode

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.core.partitions import key_at
from tests.languages.bpmn.build import (
    catch,
    end,
    message,
    process,
    receive_task,
    script_task,
    service_task,
    signal,
    start,
)
from tests.languages.dmn.build import DISCOUNT
from tests.node.camunda7.client import RECEIVE, Api, external, model, new_name, step, values
from tests.node.cells.cells import Cells
from tests.node.process import has_unhandled_failure
from tests.node.rest.client import assert_refused, result_of
from tests.view.client import ViewClient
from tests.view.playing.claims import play, work

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

# A node keeps a burst of starts in its own cell. On a fast machine, these tests would count as one.
ALWAYS_IN_ROTATION = """
from flowplane_engine.__main__ import main
from flowplane_engine.node.gateway import placement
placement.FEW_STARTS = 10**6
main()
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cells(tmp_path_factory.mktemp("cells"), "--view", "yes", program=("-c", ALWAYS_IN_ROTATION)) as cluster:
        yield cluster
        cluster.stop_all()
        assert not any(has_unhandled_failure(it.errors) for it in cluster.nodes.values()), cluster.errors()


@pytest.fixture
def client(cluster):
    """A client of the second cell, which has neither the first partition nor the list of repairs."""
    with ViewClient(cluster.nodes[1].port, retries=True) as client:
        yield client


@pytest.fixture
def api(cluster):
    with Api(cluster.nodes[1].port, retries=True) as api:
        yield api


@pytest.fixture
def name():
    return new_name()


def cell_of(key):
    return partition_of_key(int(key))


def start_in_both(begin):
    """Call `begin` with rising numbers until each cell has two instances, and return their keys."""
    keys = []
    while any(list(map(cell_of, keys)).count(cell) < 2 for cell in (1, 2)):
        keys.append(begin(len(keys)))
    return keys


def start_orders(client, name, *steps):
    client.deploy(process(start(), *steps, service_task("pay", name), end(), process_id=name))
    return start_in_both(lambda number: client.start(name, order=f"o{number}", total=number))


def send(client, method, path, **body):
    """Make a request below /view/v1, once both views are up to date."""
    client.post("incidents/search")
    return result_of(client.request(method, path, json=body or None))


def finish(client, repair):
    wait_until(lambda: client.ask(f"repairs/{repair}")["state"] == "done")
    return client.ask(f"repairs/{repair}")["succeeded_count"]


def wait_for_notes(client, key, *kinds):
    wait_until(lambda: tuple(it["kind"] for it in client.ask(f"instances/{key}")["interventions"]) == kinds)


def test_a_fetch_follows_the_priorities_and_filters_of_both_cells(api, name):
    api.deploy(model(name, external(name, attributes='camunda:taskPriority="${rank}"')))
    keys = start_in_both(lambda number: api.start(name, f"b{number}", values(rank=number)))
    tasks = api.fetch(name, limit=3)
    assert [it["processInstanceId"] for it in tasks] == keys[::-1][:3]
    for task in tasks:
        api.report(task, "unlock")
    for number, key in enumerate(keys):
        (task,) = api.fetch(name, businessKey=f"b{number}", wait_ms=90_000 * (number > 1))
        assert (task["processInstanceId"], api.report(task, "complete")) == (key, 204)
        assert api.get("process-instance/count", processDefinitionKey=name) == {"count": len(keys) - number - 1}


def test_messages_and_signals_of_camunda_7_find_their_receivers_in_both_cells(api, name):
    hear = step("intermediateCatchEvent", "hear", content='<signalEventDefinition signalRef="signal"/>')
    api.deploy(model(name, RECEIVE, hear))
    keys = start_in_both(lambda number: api.start(name, f"b{number}"))
    assert api.status("message", messageName=name) == 400
    api.post("message", messageName=name, businessKey="b0")
    api.post("message", messageName=name, processInstanceId=keys[1])
    assert len(api.post("message", messageName=name, all=True, resultEnabled=True)) == len(keys) - 2
    api.post("signal", name=name)
    assert api.ids("history/process-instance", processDefinitionKey=name, finished=True) == set(keys)


def test_limits_pauses_and_removals_cover_both_cells(client, name):
    keys = start_orders(client, name)
    for home in (1, 2):
        client.post("messages/publication", name=name, correlationKey=key_at(home, 2), timeToLive=3_600_000)
    send(client, "POST", "documents/upload", file_name="a.txt", content_base64="YQ==")
    send(client, "PATCH", "limits", instance_megabytes=7)
    send(client, "POST", f"processes/{name}/pause")
    assert client.take_jobs(name) == []

    limits = send(client, "GET", "limits")
    use = limits["use"]
    assert (limits["instance_megabytes"], use["document_count"]) == (7, 1)
    assert [(it["count"], it["is_paused"]) for it in use["processes"] if it["process_id"] == name] == [
        (len(keys), True)
    ]
    assert [it["count"] for it in use["messages"] if it["name"] == name] == [2]

    assert send(client, "POST", "messages/deletion", name=name)["count"] == 2
    preview = send(client, "POST", f"processes/{name}/cancellation", dry_run=True)
    assert send(client, "POST", f"processes/{name}/cancellation", preview_id=preview["preview_id"])["count"] == len(
        keys
    )
    for key in keys:
        wait_for_notes(client, key, "cancel")


def test_a_job_limit_and_a_cluster_variable_hold_in_both_cells(client, name):
    send(client, "POST", "cluster-variables", name=name, value=f'"{name}"')
    send(client, "POST", "job-limits", type=name, concurrent_jobs=3)
    client.deploy(process(start(), service_task("pay", f"=camunda.vars.env.{name}"), end(), process_id=name))
    start_in_both(lambda _: client.start(name))
    jobs = []
    wait_until(lambda: jobs.extend(client.take_jobs(name)) or len(jobs) >= 3)
    assert len(jobs + client.take_jobs(name)) == 3


def take_all(client, job_type, count):
    jobs = []
    wait_until(lambda: jobs.extend(client.take_jobs(job_type)) or len(jobs) >= count)
    return jobs


def test_a_paused_job_type_waits_in_both_cells_until_it_is_resumed(client, name):
    keys = start_orders(client, name)
    send(client, "POST", "job-limits", type=name, is_paused=True)
    assert client.take_jobs(name) == []

    send(client, "POST", "job-limits", type=name, is_paused=False)

    assert {it["processInstanceKey"] for it in take_all(client, name, len(keys))} == set(keys)


def test_the_waiting_retries_of_both_cells_are_released(client, name):
    keys = start_orders(client, name)
    for job in take_all(client, name, len(keys)):
        client.post(f"jobs/{job['jobKey']}/failure", retries=2, retryBackOff=7_200_000)

    repair = send(client, "POST", "repairs", action={"type": "retry_now"}, filter={"process": name})

    assert finish(client, repair["id"]) == len(keys)
    assert [it["retries"] for it in take_all(client, name, len(keys))] == [2] * len(keys)


def test_previews_count_the_instances_of_both_cells_and_a_migration_moves_them(client, name):
    keys = start_orders(client, name)
    renamed = process(start(), service_task("charge", name), end(), process_id=name)
    files = [{"name": "order.bpmn", "content_base64": b64encode(renamed).decode()}]
    preview = send(client, "POST", "deployments", files=files, dry_run=True)
    migration = preview["files"][0]["models"][0]["migration"]
    assert (migration["is_complete"], [it["count"] for it in migration["obstacles"]]) == (True, [len(keys)])
    (version,) = send(client, "POST", "deployments", files=files, preview_id=preview["preview_id"])["items"]
    (file,) = send(client, "GET", f"resources/{version['resource_key']}/bundle")["files"]
    assert b64decode(file["content_base64"]) == renamed
    assert_refused(client.request("GET", "resources/5"), 404, "5")

    action = {"type": "migrate", "definition_key": version["resource_key"], "elements": {"pay": "charge"}}
    body = {"action": action, "filter": {"process": name}}
    assert send(client, "POST", "repairs", **body, dry_run=True)["migration"]["migratable_count"] == len(keys)
    assert finish(client, send(client, "POST", "repairs", **body)["id"]) == len(keys)


def test_a_change_of_variables_is_previewed_and_made_once_in_each_cell(client, name):
    keys = start_orders(client, name)
    action = {"type": "set_variables", "expressions": {"total": "total + 10"}, "variables": {"note": {"a": [1.5]}}}
    changes = send(client, "POST", "repairs", action=action, instances=keys, dry_run=True)["changes"]
    assert [it["instance_key"] for it in changes] == keys
    action["expected_versions"] = {it["instance_key"]: it["version"] for it in changes}
    assert finish(client, send(client, "POST", "repairs", action=action, instances=keys)["id"]) == len(keys)
    assert {it["processInstanceKey"]: it["variables"] for it in client.take_jobs(name)} == {
        key: {"order": f"o{number}", "total": number + 10, "note": {"a": [1.5]}} for number, key in enumerate(keys)
    }


def test_manual_actions_are_noted_at_their_instances(client, name):
    steps = receive_task("wait", message(name, "=order")), catch("hear", signal(name)), service_task("pay", name)
    client.deploy(process(start(), *steps, end(), process_id=name))

    def begin(number):
        body = {"process_id": name, "variables": {"order": f"o{number}"}, "request_id": str(number)}
        return send(client, "POST", "instances", **body)["instance_key"]

    keys = start_in_both(begin)
    for number, key in enumerate(keys):
        assert begin(number) == key
        assert send(client, "POST", "messages", name=name, correlation_key=f"o{number}")["instance_keys"] == [key]
    assert sorted(send(client, "POST", "signals", name=name)["instance_keys"]) == sorted(keys)
    for key in keys:
        (job,) = client.keys(f"instances/{key}/waits")
        send(client, "POST", f"waits/{job}/completion")
        notes = {it["kind"] for it in client.ask(f"instances/{key}")["interventions"]}
        assert notes == {"start", "publish_message", "broadcast_signal", "complete_job"}


def test_the_sample_is_added_once_and_removed_from_both_cells(client):
    def find_orders():
        return client.post("process-instances/search", filter={"processDefinitionId": "flowplane-sample-shop"})["items"]

    for _ in range(2):
        wait_until(lambda: client.request("POST", "sample").status_code != 503)
    orders = find_orders()
    assert sorted(it["state"] for it in orders) == ["ACTIVE"] * 6 + ["COMPLETED"] * 2
    assert [it["businessId"] for it in orders if it["hasIncident"]] == ["A-1003"]
    wait_until(lambda: client.ask("monitors/flowplane-sample-shop")["case_count"] == 8)
    wait_until(lambda: client.request("DELETE", "sample").status_code != 503)
    assert (find_orders(), client.ask("sample")["is_present"]) == ([], False)


def test_without_a_cell_nothing_is_half_answered_and_its_share_of_a_repair_goes_on_later(cluster, api, client, name):
    api.deploy(model(name, external(name)))
    keys = start_in_both(lambda _: api.start(name))
    near = {key for key in keys if cell_of(key) == 1}
    # Instances that do not exist keep the second cell busy for 10 s before it comes to its real ones.
    missing = range(2**52 + 10**9, 2**52 + 10**9 + 2000)
    action = {"type": "set_variables", "variables": {"total": 1}}
    repair = send(client, "POST", "repairs", action=action, instances=[*missing, *keys])["id"]
    client.post(f"batch-operations/{repair}/suspension")
    cluster.kill_cell(2)

    with ViewClient(cluster.nodes[0].port) as first, Api(cluster.nodes[0].port) as worker:
        assert {it["processInstanceId"] for it in worker.fetch(name)} == near
        topics = [{"topicName": name, "lockDuration": 1000}]
        assert worker.status("external-task/fetchAndLock", workerId="ada", maxTasks=1, topics=topics) == 503
        assert worker.status("process-instance/count") == worker.status("message", messageName=name) == 503
        assert_refused(first.send("POST", "process-instances/search"), 503, "cell 2")
        assert_refused(first.request("GET", "limits"), 503, "Cell 2")
        assert_refused(first.request("POST", f"processes/{name}/cancellation"), 503, "nothing was done")
        assert_refused(first.request("POST", f"processes/{name}/pause"), 503, "not reached all cells")
        files = [{"name": "a.bpmn", "content_base64": b64encode(model(name, external("other"))).decode()}]
        preview = result_of(first.request("POST", "deployments", json={"files": files, "dry_run": True}))
        assert not preview["files"][0]["models"][0]["migration"]["is_complete"]
        assert_refused(first.send("POST", f"batch-operations/{repair}/resumption"), 503, "Cell 2")

    cluster.nodes[0].kill()
    cluster.start(0, 1)
    with ViewClient(cluster.nodes[0].port) as first:
        assert finish(first, repair) == len(keys)


def test_a_node_of_a_cell_that_is_not_added_yet_answers_like_the_others(tmp_path, name):
    with Cells(tmp_path, "--view", "yes", cells=1) as cluster:
        # Nothing is added while the third cell is missing.
        cluster.set_cells(3)
        cluster.nodes[0].stop()
        cluster.start(0, 1)
        port = cluster.nodes[1].port
        with ViewClient(port, retries=True) as client, Api(port, retries=True) as api:
            (definition,) = api.deploy(model(name, external(name)))["deployedProcessDefinitions"].values()
            assert definition["versionTag"] == "v1"
            key = api.start(name)
            assert api.ids("process-instance") == {it["processInstanceId"] for it in api.fetch(name)} == {key}
            api.deploy(DISCOUNT, "discount.dmn")
            (rule,) = api.post("decision-definition/key/discount/evaluate", variables=values(total=100))
            assert rule["percent"]["value"] == 10
            send(client, "POST", "cluster-variables", name="rate", value="3")
            assert client.post("expression/evaluation", expression="=camunda.vars.env.rate")["result"] == 3
            send(client, "PATCH", "limits", instance_megabytes=7)
            assert send(client, "GET", "limits")["instance_megabytes"] == 7
            assert send(client, "POST", f"processes/{name}/cancellation")["count"] == 1
        assert cluster.nodes[0].status()["open_partitions"] == 1


def test_a_replay_judges_the_instances_of_both_cells(client, name):
    keys = start_orders(client, name)
    work(client, name)
    client.ask("instances")
    steps = script_task("check", "=assert(total, total > 0)", "checked"), service_task("pay", name)
    changed = process(start(), *steps, end(), process_id=name)

    replay = wait_until(lambda: (it := play(client, "replays", changed)) and not it["is_cut_short"] and it)

    assert (replay["instance_count"], replay["other_path_count"]) == (len(keys), len(keys) - 1)
    assert replay["findings"][0]["samples"][0]["instance_key"] == keys[0]
    assert play(client, "test-runs", changed, variables={"total": 1})["waits"][0]["name"] == name
