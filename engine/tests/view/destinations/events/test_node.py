"""A running node exports through a pause with a new secret, an outage, a killed view and a rebuild."""

import json
import shutil

from tests.node.process import NodeProcess
from tests.node.rest.client import result_of
from tests.servers.relay import Relay
from tests.view.client import ViewClient, find_view
from tests.view.destinations.events.scenario import ONE_TASK, drop_repeats
from tests.view.receiver import Receiver

from tests.waiting import wait_until

STEPS = ["instance.started", "element.started", "element.completed", "element.started"]


def test_both_destinations_get_every_event_in_order(tmp_path, kafka):
    topic, keys = kafka.create_topic(2), []
    with (
        Receiver(tmp_path) as receiver,
        NodeProcess(tmp_path / "data", "--view", "yes", "--webhook-networks", "127.0.0.0/8") as node,
        ViewClient(node.port, retries=True) as client,
    ):

        def create(**destination):
            return result_of(client.request("POST", "exports", json={"kind": "events", "destination": destination}))

        def list_states():
            return {(it["state"], it["pending_count"] > 0) for it in client.ask("exports")["items"]}

        def check_both():
            wait_until(lambda: list_states() == {("current", False)}, lambda: (client.ask("exports"), node.errors))
            posted = [event for batch in receiver.verify("/events", secret) for event in batch]
            for events in map(drop_repeats, (posted, [json.loads(it.value) for it in kafka.read(topic)])):
                for key in keys:
                    assert [it["type"].removeprefix("flowplane.") for it in events if it["subject"] == key] == STEPS

        client.deploy(ONE_TASK)
        client.ask("exports")
        export = create(url=receiver.url("/events"), ca_certificate=receiver.certificate.read_text())
        path, secret = f"exports/{export['id']}", export["secret"]
        with Relay(kafka.relay_address, kafka.relayed_address):
            create(kafka={"bootstrap_servers": kafka.relayed_address, "tls": False}, topic=topic)
            keys.append(client.start())
            check_both()

            guard = {"If-Match": client.request("GET", path).headers["ETag"]}
            paused = result_of(client.request("PATCH", path, json={"is_paused": True}, headers=guard))
            assert client.request("DELETE", path, headers=guard).status_code == 412
            receiver.requests.clear()
            connections, keys = receiver.connections, [client.start()]
            wait_until(lambda: list_states() == {("paused", True), ("current", False)})
            secret = result_of(client.request("POST", f"{path}/rotate-secret"))["secret"]
            assert (secret != export["secret"], receiver.connections) == (True, connections)
            result_of(client.request("PATCH", path, json={"is_paused": False}))
            check_both()
            assert client.ask(path)["sent_count"] == paused["sent_count"] + len(STEPS)

        receiver.statuses["/events"] = [503] * 100
        keys += [client.start() for _ in range(3)]
        wait_until(lambda: list_states() == {("failing", True)})
        find_view(node).kill()
        receiver.requests.clear()
        receiver.statuses.clear()
        with Relay(kafka.relay_address, kafka.relayed_address):
            keys = [*keys[1:], client.start()]
            check_both()

            node.kill()
            shutil.rmtree(node.folder / "view")
            node.start()
            keys.append(client.start())
            check_both()
        assert not [word for word in (secret, topic, "/events", *keys) if word in node.errors]
