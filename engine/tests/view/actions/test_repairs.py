"""Repairs on a real node. One has succeeded when the view shows it."""

from contextlib import suppress

import httpx
import pytest
from tests.languages.bpmn.build import end, exclusive, loop, process, receive_task, service_task, start, when
from tests.languages.bpmn.build import message as message_event
from tests.node.process import NodeProcess, suspend
from tests.node.rest.client import assert_refused, result_of
from tests.view.client import ViewClient, find_view

from tests.waiting import wait_until

# Instances that do not exist take as long as others, and need not be started. The view has a low priority, so on a busy
# machine it could not store many more within a request's time.
MISSING = range(2**52, 2**52 + 20_000)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with NodeProcess(tmp_path_factory.mktemp("node") / "data", "--view", "yes") as node:
        yield node


@pytest.fixture
def name(request, client):
    """The id of a process of the test's own, whose gateway needs the variable `total`."""
    name = request.node.originalname
    steps = exclusive("check"), when("=total > 0"), service_task("pay", name), service_task("pack")
    client.deploy(process(start(), *steps, end(), process_id=name))
    return name


def begin(client, action, **selection):
    client.ask("overview")
    return result_of(client.request("POST", "repairs", json={"action": action, **selection}))["id"]


def finish(client, repair):
    """Return each instance's outcome."""
    wait_until(lambda: client.ask(f"repairs/{repair}")["state"] != "running")
    return [(it["state"], it["message"]) for it in client.ask(f"repairs/{repair}/instances", limit=1000)["items"]]


def repair(client, key, **action):
    (outcome,) = finish(client, begin(client, action, instances=[key]))
    return outcome


def places(client, key):
    return [token["element_id"] for token in client.ask(f"instances/{key}")["tokens"]]


@pytest.mark.product
def test_a_retry_fails_if_the_incident_comes_back_and_succeeds_with_the_variable(client, name):
    key = client.start(name)
    state, reason = repair(client, key, type="retry")
    assert (state, reason[:27]) == ("failed", "The incident has come back:")
    assert repair(client, key, type="retry", variables={"total": 5}) == ("succeeded", None)
    assert places(client, key) == ["pay"]
    assert repair(client, key, type="retry") == ("skipped", "It has no incident.")


def test_all_jobs_of_a_stall_are_retried(client, name):
    for _ in range(3):
        client.start(name, total=1)
    for job in client.take_jobs(name):
        client.post(f"jobs/{job['jobKey']}/failure", retries=0)
    client.start(name)
    (stall,) = (it for it in client.ask("stalls")["items"] if (it["process_id"], it["element_id"]) == (name, "pay"))
    body = {"action": {"type": "retry", "retries": 4}, "filter": {"stall": stall["id"]}}
    assert result_of(client.request("POST", "repairs", json=body | {"dry_run": True}))["instance_count"] == 3
    assert client.take_jobs(name) == []
    assert finish(client, begin(client, **body)) == [("succeeded", None)] * 3
    assert [job["retries"] for job in client.take_jobs(name)] == [4] * 3


def test_an_instance_is_changed_moved_migrated_and_canceled(client, name):
    key = client.start(name, total=1)
    assert repair(client, key, type="set_variables", variables={"note": {"a": ["ü"]}}) == ("succeeded", None)
    assert client.keys(variable="note.a[0] = ü") == [key]
    assert repair(client, key, type="move", source="pay", target="nowhere")[0] == "failed"
    assert repair(client, key, type="move", source="pay", target="pack") == ("succeeded", None)
    (deployed,) = client.deploy(process(start(), service_task("wrap"), end(), process_id=name))
    migration = {"type": "migrate", "definition_key": deployed["processDefinition"]["processDefinitionKey"]}
    state, reason = repair(client, key, **migration)
    assert (state, "no counterpart" in reason) == ("failed", True)
    assert repair(client, key, **migration, elements={"pack": "wrap"}) == ("succeeded", None)
    assert (places(client, key), client.ask(f"instances/{key}")["version"]) == (["wrap"], 2)
    assert repair(client, key, type="cancel") == ("succeeded", None)
    assert repair(client, key, type="cancel") == ("skipped", "It has ended.")


def test_a_dry_run_names_the_message_that_a_migration_keeps_unless_it_is_renewed(client, name):
    def deploy(message_name):
        steps = receive_task("wait", message_event(message_name, '="k"')), service_task("ship")
        (deployed,) = client.deploy(process(start(), *steps, process_id=name))
        return deployed["processDefinition"]["processDefinitionKey"]

    def preview(action):
        client.ask("overview")
        body = {"action": action, "filter": {"process": name}, "dry_run": True}
        return result_of(client.request("POST", "repairs", json=body))["migration"]

    source = deploy("paid")
    kept, renewed = client.start(name), client.start(name)
    migration = {"type": "migrate", "definition_key": deploy("received")}
    found = preview(migration)
    assert (found["migratable_count"], found["sources"]) == (2, [{"definition_key": source, "count": 2}])
    assert [(it["kind"], it["element_id"], it["count"]) for it in found["notices"]] == [("message", "wait", 2)]
    assert [it["element_id"] for it in found["changes"]] == ["wait"]
    assert "'typo'" in preview(migration | {"elements": {"typo": "wait"}})["obstacles"][0]["reason"]

    assert repair(client, kept, **migration) == repair(client, renewed, **migration, renew=["wait"])
    client.post("messages/publication", name="received", correlationKey="k")
    assert (places(client, kept), places(client, renewed)) == (["wait"], ["ship"])


@pytest.mark.faults
def test_a_large_repair_outlives_the_view_and_can_be_stopped(node, client, name):
    key = client.start(name, total=1)
    endless = begin(client, {"type": "cancel"}, instances=[key, *MISSING])
    wait_until(lambda: client.ask(f"repairs/{endless}")["succeeded_count"])
    find_view(node).kill()
    skipped = client.ask(f"repairs/{endless}")["skipped_count"]
    wait_until(lambda: client.ask(f"repairs/{endless}")["skipped_count"] > skipped)
    stopped = result_of(client.request("POST", f"repairs/{endless}/stop"))
    assert (stopped["state"], stopped["succeeded_count"], stopped["skipped_count"]) == ("stopped", 1, len(MISSING))


@pytest.mark.faults
def test_a_repair_that_got_no_answer_is_not_carried_out_later(node, client, name):
    key = client.start(name)
    client.ask("overview")
    view = find_view(node)
    suspend(view)
    response = client.request("POST", "repairs", json={"action": {"type": "cancel"}, "instances": [key]})
    view.resume()
    assert_refused(response, 503, "temporarily unavailable")
    assert repair(client, key, type="set_variables", variables={"n": 1}) == ("succeeded", None)


@pytest.mark.faults
def test_a_rebuild_stops_repairs_because_their_keys_may_mean_other_instances(client):
    endless = begin(client, {"type": "cancel"}, instances=list(MISSING))
    result_of(client.request("POST", "rebuild"))
    wait_until(lambda: client.ask(f"repairs/{endless}")["state"] == "stopped")


@pytest.mark.parametrize(
    ("body", "status", "text"),
    [
        ({"action": {"type": "cancel"}}, 400, "either the keys"),
        ({"action": {"type": "cancel"}, "instances": []}, 400, "instances"),
        ({"action": {"type": "cancel"}, "filter": {"proces": "x"}}, 400, "proces"),
        ({"action": {"type": "cancel"}, "filter": {"limit": 1}}, 400, "no limit"),
        ({"action": {"type": "cancel"}, "filter": {"limit": 50}}, 400, "no limit"),
        ({"action": {"type": "cancel"}, "filter": {"state": "active", "process": ""}}, 400, "every running instance"),
        ({"action": {"type": "cancel"}, "filter": {"state": "completed"}}, 409, "No running instance"),
        ({"action": {"type": "delete"}, "instances": [1]}, 400, "delete"),
        ({"action": {"type": "set_variables", "variables": {}}, "instances": [1]}, 400, "variables"),
    ],
)
def test_an_unclear_repair_is_refused(client, body, status, text):
    client.ask("overview")
    assert_refused(client.request("POST", "repairs", json=body), status, text)


@pytest.mark.product
def test_the_retry_of_one_error_leaves_the_other_errors_of_the_same_instance(client):
    client.deploy(process(start(), service_task("each", loop=loop("=[1,2]")), end(), process_id="both"))
    key = client.start("both")
    for job, message in zip(client.take_jobs("each"), ("Card declined", "Timeout"), strict=True):
        client.post(f"jobs/{job['jobKey']}/failure", retries=0, errorMessage=message)
    (stall,) = (it for it in client.ask("stalls")["items"] if it["summary"] == "Timeout")
    assert finish(client, begin(client, {"type": "retry"}, filter={"stall": stall["id"]})) == [("succeeded", None)]
    assert [it["message"] for it in client.ask("incidents", instance=key)["items"]] == ["Card declined"]


def preview_changes(client, action, keys):
    client.ask("overview")
    body = {"action": action, "instances": keys, "dry_run": True}
    return result_of(client.request("POST", "repairs", json=body))["changes"]


def read_total(client, key):
    return [it["value"] for it in client.ask(f"instances/{key}/variables")["items"] if it["name"] == "total"]


def test_each_instance_gets_its_own_value_unless_it_has_none_or_is_stale(client, name):
    keys = [client.start(name, total=it) for it in ("12.5", "7", "private")]
    action = {"type": "set_variables", "expressions": {"total": "number(total)"}}
    changes = preview_changes(client, action, keys)
    values = [(it["old_value"], it["new_value"]) for change in changes for it in change["variables"]]
    assert values == [('"12.5"', "12.5"), ('"7"', "7"), ('"private"', None)]
    action["expected_versions"] = {it["instance_key"]: it["version"] for it in changes}
    repair(client, keys[0], type="set_variables", variables={"other": 1})
    repair(client, keys[1], type="set_variables", variables={"total": "8"})
    outcomes = finish(client, begin(client, action, instances=keys))
    assert [state for state, _ in outcomes] == ["succeeded", "failed", "failed"]
    assert "has changed since" in outcomes[1][1]
    assert "private" not in outcomes[2][1]
    assert [read_total(client, it) for it in keys] == [["12.5"], ['"8"'], ['"private"']]


@pytest.mark.product
def test_a_retry_computes_a_variable_once_for_all_incidents_that_see_it(client):
    client.deploy(process(start(), service_task("twice", loop=loop("=[1,2]", "item")), end(), process_id="shared"))
    key = client.start("shared", total=2)
    for job in client.take_jobs("twice"):
        client.post(f"jobs/{job['jobKey']}/failure", retries=0)
    assert repair(client, key, type="retry", expressions={"total": "item"})[0] == "failed"
    expressions = {"total": "total * 100", "item": "item * 10"}
    assert repair(client, key, type="retry", expressions=expressions) == ("succeeded", None)
    found = sorted((it["variables"]["item"], it["variables"]["total"]) for it in client.take_jobs("twice"))
    assert found == [(10, 200), (20, 200)]


@pytest.mark.product
@pytest.mark.parametrize("names_preview", [True, False])
def test_stale_instances_beyond_the_shown_changes_stay_unchanged_too(client, name, names_preview):
    keys = [client.start(name, total=1) for _ in range(103)]
    action = {"type": "set_variables", "variables": {"total": 2}}
    client.ask("overview")
    preview = result_of(client.request("POST", "repairs", json={"action": action, "instances": keys, "dry_run": True}))
    action["expected_versions"] = {it["instance_key"]: it["version"] for it in preview["changes"]}
    repair(client, keys[101], type="set_variables", variables={"other": 1})
    repair(client, keys[102], type="set_variables", variables={"total": 7})

    preview_id = preview["preview_id"] if names_preview else None
    outcomes = finish(client, begin(client, action, instances=keys, preview_id=preview_id))

    assert [state for state, _ in outcomes] == ["succeeded"] * 102 + ["failed"]
    assert [read_total(client, key) for key in keys[100:]] == [["2"], ["2"], ["7"]]


@pytest.mark.faults
def test_a_kill_fails_no_instance_of_a_migration(tmp_path):
    # The node dies at a command that the view has sent.
    dying = """
import os
from flowplane_engine.__main__ import main
from flowplane_engine.core.migration.migrator import Migrator
Migrator.migrate = lambda *_: os._exit(1)
main()
"""
    with NodeProcess(tmp_path / "data", "--view", "yes", program=("-c", dying)) as node:
        node.deploy()
        keys = [node.create() for _ in range(30)]
        node.deploy(process(start(), service_task("pay"), service_task("pack"), end()))
        with ViewClient(node.port) as client, suppress(httpx.TransportError):
            client.ask("overview")
            (target,) = client.post("process-definitions/search", filter={"version": 2})["items"]
            begin(client, {"type": "migrate", "definition_key": target["processDefinitionKey"]}, instances=keys)
        node.wait()

        node.start("-m", "flowplane_engine")

        with ViewClient(node.port) as client:
            assert finish(client, 1) == [("succeeded", None)] * 30
