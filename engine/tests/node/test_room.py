"""A node says how full it is, and takes a higher limit for its history."""

import json

import httpx
import pytest
from flowplane_engine.node.view_host.history_limit import HistoryLimit
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.events.sending import event, send

from tests.waiting import wait_until

MIB = 2**20


@pytest.mark.faults
def test_a_running_view_gets_the_higher_limit_and_a_restart_keeps_it(tmp_path):
    options = "--view", "yes", "--view-disk", "2", "--memory-limit", "1000"
    with NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port) as client:
        send(client, [])
        assert node.request("/history-limit?megabytes=-1", "POST")[0] == 400

        node.request("/history-limit?megabytes=6", "POST")
        for first in range(0, 90, 30):
            send(client, [event(number, data="x" * 100_000) for number in range(first, first + 30)])

        wait_until(lambda: node.status()["history_losses"])
        assert client.ask("event-types")["items"][0]["count"] > 30
        status = json.loads(node.request("/status?load=true")[1])
        assert 3 * MIB < status["history_bytes"] < status["data_bytes"]
        assert 0 < status["memory_percent"] < 50
        node.kill()
        node.start()
        assert node.status()["history_limit_bytes"] == 6 * MIB


@pytest.mark.faults
def test_a_nearly_full_message_quota_is_in_the_status_and_warns_the_kubelet(tmp_path):
    with NodeProcess(tmp_path / "data") as node, httpx.Client(base_url=f"http://127.0.0.1:{node.port}") as client:
        client.patch("/view/v1/limits", json={"message_megabytes": 1}).raise_for_status()
        assert node.status()["reached_limits"] == []

        message = {"name": "payd", "correlationKey": "1", "timeToLive": 600_000, "variables": {"text": "x" * 20_000}}
        while client.post("/v2/messages/publication", json=message).is_success:
            pass

        assert node.status()["reached_limits"] == ["message_quota"]
        assert node.request("/readyz?warn=true")[0] == 300

        client.post("/view/v1/messages/deletion", json={"name": "payd"}).raise_for_status()
        assert node.status()["reached_limits"] == []


@pytest.mark.parametrize("stored", [b"1", b"", b"\xff"])
def test_the_option_replaces_a_lower_or_damaged_limit(tmp_path, stored):
    (tmp_path / "history-limit").write_bytes(stored)

    assert HistoryLimit(tmp_path, MIB).max_bytes == MIB


@pytest.mark.faults
def test_the_percentage_for_growth_is_that_of_the_gauge(tmp_path):
    smallest_size = "--view", "yes", "--memory-limit", "320", "--memory-size", "384"
    with NodeProcess(tmp_path / "data", *smallest_size) as node, ViewClient(node.port) as client:
        shown_limit = client.request("GET", "capacity").json()["memory_limit"]

        status = json.loads(node.request("/status?load=true")[1])

        assert status["memory_percent"] == pytest.approx(100 * status["memory_bytes"] // shown_limit, abs=1)
