"""On a real node, a deletion reaches what suspended instances keep, and a pause outlasts a simultaneous change."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.languages.bpmn import build as b
from tests.node.process import NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import ViewClient


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    with (
        NodeProcess(tmp_path_factory.mktemp("node") / "data", "--partitions", "2") as node,
        ViewClient(node.port) as it,
    ):
        yield it


def post(client, path, **body):
    return result_of(client.request("POST", path, json=body))


def call(client, path, **body):
    return client.http.post(path, json=body).raise_for_status()


@pytest.mark.parametrize("ttl_ms", [0, 3_600_000])
def test_a_deletion_takes_the_kept_messages_that_its_preview_has_counted(client, ttl_ms):
    name = f"paid{ttl_ms}"
    client.deploy(b.process(b.start(), b.catch("wait", b.message(name, "=id")), b.service_task(name)))
    keys = []
    for order in "abcd":
        started = call(client, "process-instances", processDefinitionId="process", variables={"id": order})
        keys.append(started.json()["processInstanceKey"])
        call(client, f"process-instances/{keys[-1]}/suspension")
    for order in "abc":
        call(client, "messages/publication", name=name, correlationKey=order, timeToLive=ttl_ms)
    preview = post(client, "messages/deletion", name=name, dry_run=True)
    call(client, "messages/publication", name=name, correlationKey="d", timeToLive=ttl_ms)

    deleted = post(client, "messages/deletion", name=name, preview_id=preview["preview_id"])

    assert preview["count"] == 3
    assert deleted["count"] == 3
    for key in keys:
        call(client, f"process-instances/{key}/resumption")
    for order, key in zip("abc", keys, strict=False):
        assert call(client, "messages/correlation", name=name, correlationKey=order).json()["processInstanceKey"] == key
    assert client.http.post("messages/correlation", json={"name": name, "correlationKey": "d"}).status_code == 404


@pytest.mark.parametrize("is_spared", [False, True])
def test_an_expired_message_counts_once_however_many_instances_keep_it(client, is_spared):
    name = f"shipped{is_spared}"
    # The buffer spares the message for a further process, which could still begin to wait for it.
    for number in range(3 + is_spared):
        client.deploy(b.process(b.start(), b.catch("wait", b.message(name, "=id")), process_id=f"{name}{number}"))
    for number in range(3):
        started = call(client, "process-instances", processDefinitionId=f"{name}{number}", variables={"id": "a"})
        call(client, f"process-instances/{started.json()['processInstanceKey']}/suspension")
    call(client, "messages/publication", name=name, correlationKey="a", timeToLive=0)

    results = [post(client, "messages/deletion", name=name, dry_run=it) for it in (True, False, True)]

    assert [(it["count"], it["samples"]) for it in results] == [(1, ["a"]), (1, ["a"]), (0, [])]


def test_a_pause_and_a_simultaneous_number_both_hold(client):
    changes = [{"type": str(n), **it} for n in range(10) for it in ({"concurrent_jobs": 3}, {"is_paused": True})]

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda change: post(client, "job-limits", **change), changes))

    limits = result_of(client.request("GET", "job-limits"))["items"]
    assert [(it["concurrent_jobs"], it["is_paused"]) for it in limits] == [(3, True)] * 10
