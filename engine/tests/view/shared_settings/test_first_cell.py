"""What runs only in cell 1 works through any node, and for the instances of every cell."""

import json

import pytest
from tests.core.partitions import key_at
from tests.languages.bpmn.build import catch, end, message, process, receive_task, service_task, start
from tests.node.rest.client import result_of
from tests.view.connectors.parts import SECRET, EchoServer, rest_task, webhook
from tests.view.events.sending import create_key, event, post, send, wait_for_status
from tests.view.shared_settings.parts import CellClient, read_stored, restart_cell, running_cells
from tests.view.sources.reading import SourceClient

from tests.waiting import wait_until

pytestmark = pytest.mark.faults


def test_events_sender_keys_and_drafts_are_the_same_at_every_node(first, second):
    path, secret = create_key(second, "shop")
    assert send(second, event(1), {"authorization": secret}) == (1, 0)
    assert send(first, event(1), {"authorization": secret}) == (0, 1)
    assert [it["id"] for it in second.ask("events")["items"]] == ["1"]
    first.change("DELETE", path)
    wait_for_status(second, secret, 401)

    second.change("PUT", "drafts/order", name="Order", file_type="bpmn", content_base64="PA==")
    assert first.ask("drafts/order")["name"] == "Order"


def test_connectors_serve_an_earlier_version_that_only_another_cell_still_runs(cluster, first, second):
    with EchoServer() as server:
        second.store_secret("KEY", SECRET)
        hook = webhook("paid", correlationKeyExpression="=request.body.order")
        steps = (
            catch("wait", message("paid", "=order"), extensions=hook),
            rest_task(server.url, {"headers.key": "secrets.KEY"}),
        )
        second.deploy(process(start(), *steps, service_task("ship"), process_id="paying"))
        key = second.start_in(2, "paying", order="o-1")
        second.deploy(process(start(), end(), process_id="paying"))

        cluster.kill_cell(1)
        assert second.hook("paid", json={"order": "o-1"}).status_code == 503
        assert post(second, event(2)).status_code == 503
        assert post(second, event(2), {"authorization": "fpe_unknown"}).status_code == 503
        cluster.kill_cell(2)
        restart_cell(cluster, 1)
        assert first.hook("paid", json={"order": "o-1"}).status_code == 503
        assert result_of(first.request("GET", "connectors"))["view"]["missing_cells"] == [2]
        restart_cell(cluster, 2)

        assert wait_until(lambda: {second.hook("paid", json={"order": "o-1"}).status_code} - {503}) == {200}
        assert [it["processInstanceKey"] for it in wait_until(lambda: second.take_jobs("ship"))] == [key]
        assert [it["headers"]["key"] for it in server.requests] == [SECRET]
    assert read_stored(cluster.nodes[1], "secrets") == []
    assert second.hook("unknown").status_code == 404


def test_a_channel_hears_that_the_first_cell_is_down_and_back(tmp_path, receiver, monkeypatch):
    def list_types():
        messages = receiver.verify("/alerts", channel["secret"])
        return [it["type"] for it in messages if it["data"]["alert"]["stall"]["summary"] == "Cell 1 does not answer"]

    monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
    with running_cells(tmp_path / "cells") as cluster, CellClient(cluster.nodes[1].port, retries=True) as client:
        channel = client.change("POST", "webhooks", url=receiver.url("/alerts"))
        wait_until(lambda: read_stored(cluster.nodes[1], "webhooks"))
        cluster.kill_cell(1)
        assert wait_until(list_types) == ["alert.opened"]
        restart_cell(cluster, 1)
        wait_until(lambda: list_types() == ["alert.opened", "alert.closed"], list_types)

        client.change("DELETE", f"webhooks/{channel['id']}")
        assert read_stored(cluster.nodes[1], "webhooks") == []


def test_every_node_warns_while_the_connectors_are_off(second):
    model = process(start(extensions=webhook("new")), end(), process_id="hooked")
    second.switch(False)
    wait_until(lambda: "switched off" in str(second.list_warnings(model)))
    assert second.hook("new").status_code == 404


def test_a_source_reads_each_record_once_for_the_instances_of_all_cells(cluster, second, kafka):
    second.deploy(
        process(start(), receive_task("wait", message("sent", "=order")), service_task("bill"), process_id="read")
    )
    keys = {int(second.start_in(cell, "read", order=f"o-{cell}")) for cell in (1, 2)}
    topic = kafka.create_topic(1)
    with SourceClient(cluster.nodes[1], kafka) as client:
        source = client.add(topic, message={"name": "sent", "correlation_key": "data.order"})
        client.wait_for(source, state="current")
        kafka.send(topic, *(json.dumps({"order": f"o-{cell}"}).encode() for cell in (1, 2)))
        cluster.wait_for_jobs("bill", keys)
    assert read_stored(cluster.nodes[1], "sources") == []


def test_a_source_skips_nothing_while_another_cell_is_down(cluster, first, kafka):
    first.deploy(
        process(start(), receive_task("wait", message("due", "=order")), service_task("remind"), process_id="late")
    )
    # The first message waits for its instance's cell, and the others for the cell of their keys.
    places = {key_at(1, 2): 2, key_at(2, 2): 1, key_at(2, 2, skip=1): 2}
    keys = {int(first.start_in(cell, "late", order=order)) for order, cell in places.items()}
    topic = kafka.create_topic(1)
    with SourceClient(cluster.nodes[0], kafka) as client:
        source = client.add(topic, message={"name": "due", "correlation_key": "data.order"})
        client.wait_for(source, state="current")
        cluster.kill_cell(2)
        kafka.send(topic, *(json.dumps({"order": order}).encode() for order in places))
        client.wait_for(source, state="failing", skipped_count=0)

        restart_cell(cluster, 2)

        client.wait_for(source, state="current", pending_count=0, taken_count=len(places), skipped_count=0)
        cluster.wait_for_jobs("remind", keys)
