"""A monitor on a running node."""

import time

import pytest
from flowplane_engine.support.times import to_datetime
from tests.node.process import ONE_TASK, NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import ViewClient
from tests.view.events.sending import event, send
from tests.view.receiver import NETWORK, Receiver

from tests.waiting import wait_until

pytestmark = pytest.mark.product

OPTIONS = "--view", "yes", "--alert-delay", "1", "--webhook-networks", NETWORK


def step(key, kind, ago):
    return event(f"{key} {kind}", kind, subject=key, time=to_datetime(int((time.time() - ago) * 1000)).isoformat())


def test_a_webhook_hears_of_a_waiting_case_and_its_missing_event(tmp_path):
    with Receiver(tmp_path) as receiver:
        environment = {"SSL_CERT_FILE": str(receiver.certificate)}
        with NodeProcess(tmp_path / "data", *OPTIONS, environment=environment) as node, ViewClient(node.port) as client:
            client.ask("monitors")
            monitor = {"name": "Orders", "event_types": ["*"], "processes": ["process"], "variable_key": "order"}
            result_of(client.request("POST", "monitors", json=monitor))
            node.kill()
            node.start()
            wait_until(lambda: node.status()["view"] == "current")

            webhook = {"url": receiver.url("/hook"), "reasons": ["waiting_case"], "processes": ["orders"]}
            secret = result_of(client.request("POST", "webhooks", json=webhook))["secret"]
            usual = [step(str(key), *it) for key in range(5) for it in (("placed", 3600), ("paid", 3590))]
            send(client, [*usual, step("canary", "placed", 1800)])
            (opened,) = wait_until(lambda: receiver.verify("/hook", secret), lambda: node.errors)
            stall = opened["data"]["alert"]["stall"]
            assert (opened["type"], stall["reason"], stall["element_id"]) == ("alert.opened", "waiting_case", "placed")
            wait_until(lambda: node.status()["attention"] == opened["data"]["alert"]["id"])

            send(client, step("canary", "paid", 0))
            (closed,) = wait_until(lambda: receiver.verify("/hook", secret)[1:])
            assert (closed["type"], closed["data"]["alert"]["stall"]["id"]) == ("alert.closed", stall["id"])

            client.deploy(ONE_TASK)
            client.start(order="canary")
            assert client.ask("monitors/orders/steps", key="canary")["total"] == 3
            result_of(client.request("POST", "rebuild"))
            (job,) = client.take_jobs("pay")
            client.post(f"jobs/{job['jobKey']}/completion")
            steps = client.ask("monitors/orders/steps", key="canary")["items"]
            assert [it["activity"]["kind"] for it in steps] == [
                "event",
                "event",
                "startEvent",
                "serviceTask",
                "endEvent",
            ]
            assert "canary" not in f"{opened} {closed} {node.errors}"
