"""On real nodes, people can stop a model and free memory whatever the view does, and an alert tells them to."""

from base64 import b64encode

import pytest
from tests.core.growth import AWAIT, PAY
from tests.languages.bpmn import build as b
from tests.node.cluster.nodes import Cluster
from tests.node.process import WITHOUT_PAGING, NodeProcess, suspend
from tests.node.rest.client import assert_refused, result_of
from tests.view.client import ViewClient, find_view
from tests.view.scenario import ViewScenario

from tests.waiting import wait_until

ORDERS = b.process(b.start(), AWAIT, PAY)
TEXT = "x" * 200_000
VIEW = "--view", "yes", "--alert-delay", "1"


def post(client, path, **body):
    return result_of(client.request("POST", path, json=body))


def send_until_refused(client, path, **body):
    for _ in range(1000):
        if (response := client.http.post(path, json=body)).is_error:
            return response
    pytest.fail("nothing was refused")


def wait_for_shortage(client):
    def find():
        alerts = client.request("GET", "alerts").json().get("items", ())
        return next((it["stall"] for it in alerts if it["stall"]["reason"] == "shortage"), None)

    return wait_until(find)


@pytest.mark.faults
def test_a_loop_is_paused_and_cancelled_while_the_view_hangs(node, client):
    client.deploy(b.process(b.start(), b.exclusive("again"), b.task("idle"), "again"))
    client.ask("overview")
    suspend(find_view(node))
    key = client.start("process")

    post(client, "processes/process/pause")

    (use,) = result_of(client.request("GET", "limits"))["use"]["processes"]
    assert (use["largest_key"], use["is_paused"]) == (key, True)
    assert len({node.status()["position"] for _ in range(50)}) == 1
    assert post(client, "processes/process/cancellation")["count"] == 1


@pytest.mark.faults
def test_any_node_of_a_cluster_controls_all_partitions(tmp_path):
    with Cluster(tmp_path) as cluster, ViewClient(cluster.nodes[2].port, retries=True) as client:
        client.deploy(b.process(b.start(), PAY))
        keys = [client.start("process") for _ in range(6)]
        post(client, "processes/process/pause")
        cluster.wait_until_equal()
        assert not cluster.nodes[1].take_jobs()
        preview = post(client, "processes/process/cancellation", dry_run=True)
        later = client.start("process")

        assert post(client, "processes/process/cancellation", preview_id=preview["preview_id"])["count"] == len(keys)

        post(client, "processes/process/resume")
        assert wait_until(cluster.nodes[1].waiting_instances) == {int(later)}
        deploy_through_each_node(cluster, running=1 + len([client.start("process") for _ in range(5)]))


def deploy_through_each_node(cluster, running):
    cluster.wait_until_equal()
    for number in range(3):
        file = {"name": "a.bpmn", "content_base64": b64encode(b.process(b.start(), PAY, b.end(f"e{number}"))).decode()}
        with ViewClient(cluster.nodes[number].port, retries=True) as client:
            preview = post(client, "deployments", files=[file], dry_run=True)
            assert preview["files"][0]["models"][0]["migration"]["migratable_count"] == running
            (new,) = post(client, "deployments", files=[file], preview_id=preview["preview_id"])["items"]
            assert result_of(client.request("GET", f"resources/{new['resource_key']}"))["version"] == number + 2


@pytest.mark.faults
def test_misspelt_messages_stop_at_their_quota_are_named_and_can_be_deleted(tmp_path):
    options = *VIEW, "--memory-limit", "256", "--partitions", "2"
    with NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port) as client:
        assert_refused(client.request("PATCH", "limits", json={"message_megabytes": 1000}), 400, "full at 256 MB")
        result_of(client.request("PATCH", "limits", json={"message_megabytes": 10}))
        message = {"name": "payd", "timeToLive": 3_600_000, "variables": {"text": TEXT}}
        assert_refused(send_until_refused(client, "messages/publication", **message), 503, "quota of 10 MB")
        client.deploy(ORDERS)

        assert "48 messages named “payd” (9.2 MB)" in wait_for_shortage(client)["explanation"]
        assert_refused(client.request("POST", "messages/deletion", json={"name": "payd", "key": "1"}), 400, "key")
        narrow = post(client, "messages/deletion", name="payd", correlation_key="1", dry_run=True)["preview_id"]
        wider = client.request("POST", "messages/deletion", json={"name": "payd", "preview_id": narrow})
        assert_refused(wider, 400, "of the same request")
        assert post(client, "messages/deletion", name="payd")["count"] == 48
        assert client.ask("stalls")["items"] == client.ask("messages")["items"] == []


@pytest.mark.faults
def test_a_node_that_is_short_of_memory_names_the_process_and_takes_its_messages(tmp_path):
    with (
        NodeProcess(tmp_path / "data", *VIEW, "--memory-limit", "120", program=WITHOUT_PAGING) as node,
        ViewClient(node.port) as client,
    ):
        client.deploy(ORDERS)
        start = {"processDefinitionId": "process", "variables": {"order": "o-1", "text": TEXT}}

        def is_alerted():
            # Buffers come and go, so the first refusal may be early.
            assert_refused(send_until_refused(client, "process-instances", **start), 503, "memory is nearly full")
            return node.status()["attention"]

        wait_until(is_alerted)

        assert "instances of “process”" in wait_for_shortage(client)["explanation"]
        client.post("messages/publication", name="paid", correlationKey="o-1")
        assert len(client.take_jobs("pay")) == 1


@pytest.mark.faults
def test_a_faulty_model_that_is_started_again_and_again_leaves_room_for_others(tmp_path):
    options = "--memory-limit", "320", "--memory-size", "384", "--partitions", "3"
    with NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port, retries=True) as client:
        client.deploy(b.process(b.start(), PAY))
        client.deploy(b.process(b.start(), b.call("call", "process", loop=b.loop("=items")), process_id="big"))
        start = {"processDefinitionId": "big", "variables": {"items": [0] * 2000, "text": TEXT}}

        def is_refused_for_good():
            refusal = send_until_refused(client, "process-instances", **start)
            # Unlike `request`, `get` repeats a request that the node asks it to try again.
            use = client.get(client.http.base_url.join("/view/v1/limits"))["use"]["processes"][0]
            return "stopped at a limit" in refusal.text and use["stopped_count"] == use["count"] > 1

        wait_until(is_refused_for_good)

        key = client.start("process")
        assert [job["processInstanceKey"] for job in client.take_jobs("pay")] == [key]


@pytest.mark.faults
def test_with_a_view_that_has_no_space_an_alert_opens_and_a_repair_cancels(tmp_path):
    with NodeProcess(tmp_path / "data", *VIEW) as node, ViewClient(node.port) as client:
        client.deploy(ORDERS)
        key = client.start("process", order="o-1", text=TEXT)
        node.stop()
        node.options += ("--disk-reserve", str(10**9))
        node.start()

        explanation = wait_for_shortage(client)["explanation"]
        assert ("snapshots 0.2 MB" in explanation, "1 instance of “process”" in explanation) == (True, True)
        repair = post(client, "repairs", action={"type": "cancel"}, instances=[key, int(key) + 1000])["id"]

        wait_until(lambda: client.request("GET", f"repairs/{repair}").json()["state"] == "done")
        outcomes = client.request("GET", f"repairs/{repair}/instances").json()["items"]
        assert [it["state"] for it in outcomes] == ["succeeded", "skipped"]


@pytest.mark.parametrize(
    ("action", "wanted", "status"),
    [
        ("cancel", {"process": "process", "state": "active"}, 200),
        ("cancel", {"process": "process", "element": "pay"}, 503),
        ("retry", {"process": "process"}, 503),
    ],
)
def test_a_view_that_lags_cancels_by_what_cannot_have_changed_since(action, wanted, status):
    scenario = ViewScenario(b.process(b.start(), PAY))
    scenario.start()
    scenario.lag_ms = 600_000
    assert (
        scenario.request("repairs", method="POST", body={"action": {"type": action}, "filter": wanted}).status == status
    )


@pytest.mark.parametrize("hold", ["paused", "stopped"])
def test_a_timer_that_is_held_is_not_called_overdue(hold):
    scenario = ViewScenario(b.process(b.start(), b.catch("pause", b.timer("PT1S"))))
    key = scenario.start()
    scenario.engine.state.now += 600_000
    assert scenario.stalls() == [("overdue_timer", "pause", 1)]

    setattr(scenario.view.follower.progress, hold, ["process"] if hold == "paused" else {key: "process"})
    scenario.engine.state.now += 600_000

    assert scenario.stalls() == ([("paused_process", "process", 1)] if hold == "paused" else [])
    assert scenario.ask("instances")["items"][0]["tokens"][0]["is_held"]
