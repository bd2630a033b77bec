"""A managed cluster alerts a receiver with a private authority, and resolves its incidents after losing a node."""

import contextlib
import json
from collections import Counter

import pytest
import requests

from embedded.machine import running
from tests.e2e.clusters import lose_folder, running_cluster, with_size
from tests.e2e.stack import Stack, temporary_machine
from tests.provisioning.backends.ledger import retried
from tests.receiver import receiver
from tests.waiting import wait_until

__all__ = ["receiver"]

# Alerts open and close after their real delays, which add up to ten minutes.
pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1800)]

CHANNELS = {"slack": "slack", "teams": "teams", "kept": "pagerduty", "deleted": "pagerduty"}


@pytest.fixture
def cluster(receiver):
    """Its installation inherits the receiver's `SSL_CERT_FILE`."""
    with temporary_machine() as machine, running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
        stack = Stack(machine, supervisor)
        with running_cluster(stack, stack.customer(), **with_size("resilient")) as cluster:
            yield cluster


def wait_for_cluster(check):
    return wait_until(check, seconds=600, min_pause=1)


def change(cluster, path, **body):
    wait_for_cluster(lambda: cluster.customer.request("GET", f"{cluster.path}/view/webhooks").ok)
    return cluster.customer.api("POST", f"{cluster.path}/view/{path}", body)


def test_each_channel_gets_a_problem_and_its_end_although_every_node_loses_its_disk(cluster, receiver):
    def events(name):
        return [json.loads(body) for path, _, body in receiver.requests if path == f"/{name}"]

    ids = {}
    for name, kind in CHANNELS.items():
        key = {"routing_key": "k3" * 16} if kind == "pagerduty" else {}
        body = {"name": name, "kind": kind, "url": f"{receiver.url}/{name}", "reasons": ["incident"], **key}
        ids[name] = change(cluster, "webhooks", **body)["id"]
    receiver.requests.clear()
    retried(cluster.client.deploy)
    cluster.client.create(1)
    batches = cluster.client.call("ActivateJobs", type="work", worker="test", timeout=60_000, maxJobsToActivate=1)
    (job,) = (job for batch in batches for job in batch.jobs)
    cluster.client.call("FailJob", jobKey=job.key, retries=0, errorMessage="Card declined")

    wait_for_cluster(lambda: all(map(events, CHANNELS)))
    opened = {name: events(name)[0] for name in CHANNELS}
    for text in ("Card declined", f"{cluster.path}/view/attention"):
        assert all(text in str(it) for it in opened.values())

    receiver.answers["/deleted"] = 503
    assert cluster.customer.request("DELETE", f"{cluster.path}/view/webhooks/{ids['deleted']}").ok
    for node_id in range(3):
        lose_folder(cluster, node_id)
    receiver.answers.clear()
    receiver.requests.clear()
    retried(lambda: cluster.client.call("CancelProcessInstance", processInstanceKey=job.processInstanceKey))

    wait_for_cluster(lambda: all(map(events, CHANNELS)))
    assert ["Resolved: " in str(events(name)) for name in ("slack", "teams")] == [True, True]
    for name in ("kept", "deleted"):
        assert {(it["event_action"], it["dedup_key"]) for it in events(name)} == {
            ("resolve", opened[name]["dedup_key"])
        }


def test_revoking_access_ends_a_sender_key_on_every_node(cluster):
    def send():
        """The nodes share a port, so each connection reaches any of them."""
        url, roots = f"https://{cluster.variables['ZEEBE_ADDRESS']}", cluster.variables["REQUESTS_CA_BUNDLE"]
        options = {"headers": {"Authorization": f"Bearer {secret}"}, "verify": roots, "timeout": 60}
        return Counter(requests.post(f"{url}/view/v1/events", json=event, **options).status_code for _ in range(30))

    event = {"specversion": "1.0", "id": "1", "source": "shop", "type": "paid", "subject": "order-1"}
    secret = change(cluster, "sender-keys", name="Shop")["secret"]
    wait_for_cluster(lambda: send().keys() == {200})
    cluster.change("revoke-access")
    assert send().keys() <= {401, 503}
    wait_for_cluster(lambda: send().keys() == {401})
