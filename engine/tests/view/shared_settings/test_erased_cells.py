"""Erasures and deletions leave no byte in any cell, and are complete only when every cell confirms."""

import pytest
from flowplane_engine.core.partitioning import partition_of_message
from tests.languages.bpmn.build import message, process, receive_task, service_task, start
from tests.node.canary import list_files_with_data
from tests.node.rest.client import assert_refused
from tests.view.events.sending import event, send
from tests.view.shared_settings.parts import restart_cell

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

# The second step subscribes with a key that only the completion of the first one brings.
WAITING = process(
    start(), service_task("prepare"), receive_task("wait", message("paid", "=order")), process_id="waiting"
)


def name_at(cell):
    """Return a correlation key whose messages and subscriptions are in this cell."""
    names = (f"canary-{number}" for number in range(100))
    return next(it for it in names if partition_of_message(it, 2) == cell)


def start_waiting(client, cell, **variables):
    key = client.start_in(cell, "waiting")
    (job,) = wait_until(lambda: client.take_jobs("prepare"))
    client.post(f"jobs/{job['jobKey']}/completion", variables=variables)
    return key


def test_a_business_key_is_erased_in_all_cells_although_one_fails_meanwhile(cluster, first, second):
    order = name_at(2)
    second.deploy(WAITING)
    own, shared = second.upload(b"canary " * 100), second.upload(b"terms")
    erased = [start_waiting(second, 1, order=order, terms=shared), start_waiting(second, 2, order=order, scan=own)]
    other = start_waiting(second, 2, order="bob", terms=shared)
    second.post("messages/publication", name="other", correlationKey=order, timeToLive=3_600_000)
    send(second, event(1, subject=order))
    request = {"business_key": order, "cancel_running": True}
    preview = second.change("POST", "erasures", **request, dry_run=True)
    assert [preview[f"{it}_count"] for it in ("instance", "running", "message", "event", "document")] == [2, 2, 1, 1, 1]
    assert (preview["samples"], preview["shared_documents"]) == (erased, [shared["documentId"]])
    assert_refused(second.request("POST", "erasures", json=request | {"max_instances": 1}), 409, "2 instances")

    path = "erasures/" + second.change("POST", "erasures", **request)["id"]
    cluster.kill_cell(2)
    wait_until(lambda: first.request("GET", f"instances/{erased[0]}").status_code == 404)
    assert "Cell 2 has not confirmed" in first.wait_for_state(path, "erasing")["notes"][0]
    assert_refused(first.request("POST", "erasures", json={"business_key": "bob"}), 503, "Nothing was changed")
    assert first.request("DELETE", path).status_code == 503
    restart_cell(cluster, 2)

    second.wait_for_state(path, "clean")
    assert list_files_with_data(cluster.folder) == []
    assert (second.download(own), second.download(shared)) == (None, b"terms")
    assert second.ask(f"instances/{other}")["state"] == "active"
    assert second.ask("erasures")["total"] == 1
    second.change("DELETE", path)
    assert second.ask("erasures")["items"] == []


def test_a_deletion_in_one_cell_cleans_the_log_and_the_alerts_of_another(cluster, first):
    first.deploy(WAITING)
    key = first.start_in(2, "waiting")
    (job,) = wait_until(lambda: first.take_jobs("prepare"))
    first.post(f"jobs/{job['jobKey']}/failure", retries=0, errorMessage="The canary has no card.")
    wait_until(lambda: "canary" in first.request("GET", "alerts").text)
    first.post(f"process-instances/{key}/cancellation")
    subscriber = start_waiting(first, 2, order=name_at(1))
    first.post(f"process-instances/{subscriber}/cancellation")
    wait_until(lambda: list_files_with_data(cluster.nodes[0].folder / "log/jetstream/LOG/streams/partition-1"))

    for instance in (key, subscriber):
        first.post(f"process-instances/{instance}/deletion")
    wait_until(
        lambda: {it["state"] for it in first.ask("erasures")["items"]} == {"clean"}, lambda: first.ask("erasures")
    )
    assert list_files_with_data(cluster.folder, b"has no card") == []
    assert list_files_with_data(cluster.folder) == []
    assert first.request("GET", f"instances/{key}").status_code == 404
