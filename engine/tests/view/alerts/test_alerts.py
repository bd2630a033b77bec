"""Alerts and webhooks of a running node."""

import shutil

import pytest
from tests.node.gateway.tokens import AUDIENCE, Issuer
from tests.node.process import ONE_TASK, NodeProcess
from tests.node.rest.client import assert_refused, result_of
from tests.view.client import ViewClient, measure_view
from tests.view.receiver import NETWORK, Receiver

from tests.waiting import wait_until

pytestmark = pytest.mark.product

OPTIONS = "--view", "yes", "--alert-delay", "1", "--webhook-networks", NETWORK


@pytest.fixture
def receiver(tmp_path):
    with Receiver(tmp_path) as receiver:
        yield receiver


def add_webhook(client, url, **members):
    return result_of(client.request("POST", "webhooks", json={"url": url, **members}))


def wait_for_state(client, delivery, state):
    wait_until(lambda: client.ask(f"deliveries/{delivery['id']}")["state"] == state)


def test_a_webhook_hears_of_an_incident_and_its_end(tmp_path, receiver):
    environment = {"SSL_CERT_FILE": str(receiver.certificate), "FLOWPLANE_ENGINE_CONSOLE_URL": "https://ui.test/1/"}
    with NodeProcess(tmp_path / "data", *OPTIONS, environment=environment) as node, ViewClient(node.port) as client:
        assert node.status()["attention"] is None
        client.ask("webhooks")
        # Its receiver never responds, which holds up nothing else.
        slow = add_webhook(client, receiver.url("/slow"))
        hook = add_webhook(client, receiver.url("/hidden"), name="Ops", reasons=["incident"], processes=["process"])
        add_webhook(client, receiver.url("/filtered"), reasons=["no_worker"])
        add_webhook(client, receiver.url("/filtered"), name="Other", processes=["other"])

        def received(count):
            wait_until(lambda: len(receiver.verify("/hidden", hook["secret"])) >= count, lambda: node.errors)
            return receiver.verify("/hidden", hook["secret"])

        client.deploy(ONE_TASK)
        instance = client.start()
        (job,) = client.take_jobs("pay")
        client.post(f"jobs/{job['jobKey']}/failure", retries=0, errorMessage="Card declined")
        (opened,) = received(1)
        alert = opened["data"]["alert"]
        assert (opened["type"], opened["data"]["webhook"]) == ("alert.opened", {"id": hook["id"], "name": "Ops"})
        assert (alert["stall"]["summary"], alert["stall"]["process_id"]) == ("Card declined", "process")
        assert client.ask("alerts", state="open")["items"] == [alert]
        assert client.ask(f"alerts/{alert['id']}").items() >= alert.items()
        assert client.request("GET", "alerts/999").status_code == 404
        wait_until(lambda: node.status()["attention"] == alert["id"])
        assert measure_view(node) < 75_000_000

        chat = add_webhook(client, receiver.url("/teams"), kind="teams")
        assert chat["probe"]["outcome"] == "inconclusive"
        link = f"https://ui.test/1/view/attention#stall-{alert['stall']['id']}"
        wait_until(lambda: link in str(receiver.verify("/teams", chat["secret"])))

        # A new webhook hears of what is open. Its message is still pending at the restart.
        receiver.statuses["/late"] = [503] * 100
        late = add_webhook(client, receiver.url("/late"))
        wait_until(lambda: client.ask("deliveries", webhook=late["id"])["items"][0]["status"] == 503)
        result_of(client.request("DELETE", f"webhooks/{slow['id']}"))
        assert client.ask("deliveries", webhook=slow["id"])["items"] == []
        result_of(client.request("POST", "rebuild"))
        client.ask("stalls")
        node.kill()
        receiver.statuses.clear()
        node.start()
        wait_until(lambda: node.status()["attention"] == alert["id"])
        wait_until(lambda: client.ask("deliveries", webhook=late["id"], state="succeeded")["items"])

        client.post(f"process-instances/{instance}/cancellation")
        _, closed = received(2)
        assert (closed["type"], closed["data"]["alert"]["id"]) == ("alert.closed", alert["id"])
        wait_until(lambda: node.status()["attention"] == 0)
        assert client.ask("alerts", state="closed")["items"] == [closed["data"]["alert"]]

        first = client.ask("deliveries", webhook=hook["id"], order="asc")["items"][0]
        assert client.ask(f"deliveries/{first['id']}")["body"] == opened
        replayed = result_of(client.request("POST", f"deliveries/{first['id']}/replay"))
        assert (received(3)[2], replayed["message_id"]) == (opened, first["message_id"])

        # The webhooks outlive the view's file.
        node.kill()
        shutil.rmtree(node.folder / "view")
        node.start()
        assert client.ask("webhooks")["total"] == 5
        wait_for_state(client, result_of(client.request("POST", f"webhooks/{hook['id']}/test")), "succeeded")
        # The replayed message may come again, if its success was not replicated yet.
        assert "webhook.test" in [message["type"] for message in received(4)[3:]]
        receiver.statuses["/hidden"] = [500] * 100
        wait_for_state(client, result_of(client.request("POST", f"webhooks/{hook['id']}/test")), "failed")

        assert "/filtered" not in {request.path for request in receiver.requests}
        assert (node.folder / "webhooks.json").stat().st_mode & 0o777 == 0o600
        listed = client.request("GET", "webhooks").text + client.request("GET", "deliveries").text
        assert "delivery_failed" in node.errors
        assert not [word for word in ("hidden", "whsec_", "declined") if word in listed + node.errors]


def test_wrong_requests_are_refused_and_webhooks_start_the_view(tmp_path, receiver):
    issuer = Issuer(tmp_path / "keys.json")
    reader, writer = (issuer.token(aud=[f"{AUDIENCE}/view"], scope=f"workflows:{verb}") for verb in ("read", "write"))
    options = "--token-keys", str(issuer.path), "--audience", AUDIENCE
    with NodeProcess(tmp_path / "data", *OPTIONS, *options) as node, ViewClient(node.port) as client:

        def create(**members):
            return client.request("POST", "webhooks", json={"url": receiver.url("/hook"), **members}, token=writer)

        wait_until(lambda: client.request("GET", "webhooks", token=reader).is_success)
        assert_refused(create(url=receiver.url("/hook").replace("https", "http")), 400, "https://")
        assert_refused(create(url=receiver.url("/hook", "127.0.0.2")), 400, "not public")
        assert_refused(create(reasons=["boredom"]), 400, "reasons")
        assert_refused(create(secret="mine"), 400, "secret")
        (node.folder / "webhooks.new").mkdir()
        assert_refused(create(), 409, "cannot be stored")
        (node.folder / "webhooks.new").rmdir()
        hooks = [result_of(create(name=str(number)))["id"] for number in range(9)]
        assert_refused(create(name="0"), 409, "exists")
        hooks.append(result_of(create())["id"])
        assert_refused(create(name="10"), 409, "at most 10")
        for route in ("POST webhooks", "DELETE webhooks/1", "POST webhooks/1/test", "POST deliveries/1/replay"):
            assert_refused(client.request(*route.split(), token=reader), 403, "workflows:write")
        for route in ("DELETE webhooks/1", "POST webhooks/1/test", "POST deliveries/1/replay"):
            assert_refused(client.request(*route.split(), token=writer), 404, "This cluster has no")
        for path in ("alerts", "webhooks", "deliveries"):
            assert_refused(client.request("GET", path, token=writer), 403, "workflows:read")

        node.kill()
        node.start()
        wait_until(lambda: node.status()["view"] == "current")
        for hook in hooks:
            result_of(client.request("DELETE", f"webhooks/{hook}", token=writer))
        assert not (node.folder / "webhooks.json").exists()
