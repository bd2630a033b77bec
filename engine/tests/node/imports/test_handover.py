"""The steps of `flowctl import`, between a real Camunda 7.24.0 and a cluster."""

import pytest
from tests.core.camunda7.build import external, line, node, tag
from tests.node.camunda7.client import assert_refused
from tests.node.camunda7.own_classes import INVOICE, INVOICE_CLASS, declaring, java, show
from tests.node.imports.engines import CLUSTER_ID
from tests.node.imports.shop import DEADLINE, ORDER, PACKING, list_active, open_shop, read_suspensions
from tests.node.rest.client import result_of

from flowplane_client.cli import common
from tests.waiting import wait_until

pytestmark = pytest.mark.servers
in_both_layouts = pytest.mark.parametrize("engines", ["one_node", "two_cells"], indirect=True)


def suspend_definitions(engines):
    for definition in engines.theirs.ids("process-definition"):
        engines.theirs.put(f"process-definition/{definition}/suspended", suspended=True)


def add_large_files(engines):
    for number in range(6):
        engines.theirs.deploy(bytes([number]) * 9 * 2**20, "manual.pdf")


def test_the_default_is_a_dry_run_that_names_what_cannot_move(engines):
    _, stuck = open_shop(engines.theirs, 2)
    engines.theirs.put(f"process-instance/{stuck}/variables/raw", type="Bytes", value="AA==")
    before = read_suspensions(engines.theirs)

    result = engines.invoke(CLUSTER_ID, engines.theirs.url)

    assert result.exit_code == 6
    assert f"Refused: {stuck} (order-1, order:1:" in result.stdout
    assert "Checking instances: 2 of 2" in result.stderr
    assert read_suspensions(engines.theirs) == before
    assert (engines.ours.get("process-definition"), engines.run("status")["phase"]) == ([], None)


@in_both_layouts
def test_the_dry_run_asks_for_the_fields_of_an_own_class_until_they_are_declared(engines):
    engines.theirs.deploy(line(external("ship"), show("invoice.price * 3")))
    engines.theirs.start("process", variables={"invoice": java(INVOICE_CLASS, INVOICE)})

    before = engines.invoke(CLUSTER_ID, engines.theirs.url)
    with declaring(engines.ours):
        after = engines.invoke(CLUSTER_ID, engines.theirs.url)

    assert (before.exit_code, after.exit_code) == (6, 0)
    assert f"may read price of {INVOICE_CLASS}" in before.stdout
    assert "reads a property" in before.stdout
    assert "reads a property" not in after.stdout


@in_both_layouts
def test_only_the_commit_releases_a_copy_and_only_finish_deletes_its_original(engines):
    paused, *orders = open_shop(engines.theirs, 8)
    engines.theirs.put(f"process-instance/{paused}/suspended", suspended=True)
    engines.run("stage")
    resumption = engines.ours.send("PUT", f"process-instance/{orders[0]}/suspended", json={"suspended": False})
    assert_refused(resumption, 400, "staged copy")
    assert engines.ours.fetch("pack") == engines.theirs.fetch("pack") == []

    engines.run("commit")

    assert (list_active(engines.ours), list_active(engines.theirs)) == (set(orders), set())
    assert engines.ours.ids("process-instance") == engines.theirs.ids("process-instance")
    assert "is committed" in engines.run("abort", code=6)["detail"]
    assert "is committed" in engines.run("abort", "--keep-source", code=6)["detail"]
    assert engines.run("finish")["phase"] is None
    assert engines.theirs.get("process-instance") == []


@in_both_layouts
def test_an_abort_leaves_both_engines_as_they_were_and_the_import_can_be_repeated(engines):
    theirs = engines.theirs
    paused, *orders = open_shop(theirs, 4)
    theirs.put(f"process-instance/{paused}/suspended", suspended=True)
    theirs.put(f"job-definition/{theirs.ids('job-definition', activityIdIn='rest').pop()}/suspended", suspended=True)
    theirs.put("process-definition/key/order/suspended", suspended=True)
    before = read_suspensions(theirs)
    engines.run("stage")

    engines.run("abort")

    assert read_suspensions(theirs) == before
    assert engines.ours.get("deployment") == []
    assert engines.ours.get("history/process-instance", processInstanceIds=",".join(orders)) == []
    engines.move()
    assert list_active(engines.ours) == set(orders)


def test_a_commit_stops_at_changes_in_the_suspended_source(engines):
    changed, deleted, woken = open_shop(engines.theirs, 3)
    engines.run("stage")
    engines.theirs.put(f"process-instance/{changed}/variables/total", value=5)
    engines.theirs.send("DELETE", f"process-instance/{deleted}")
    engines.theirs.put(f"process-instance/{woken}/suspended", suspended=False)
    engines.theirs.deploy(ORDER)
    added = engines.theirs.start("order")

    assert engines.run("commit", code=6)["phase"] == "open"

    engines.run("commit")
    assert (list_active(engines.ours), list_active(engines.theirs)) == ({changed, woken, added}, set())
    assert engines.ours.variables(changed)["total"]["value"] == 5


def test_a_commit_names_the_instance_that_has_changed(engines):
    changed, _ = open_shop(engines.theirs, 2)
    engines.run("stage")
    engines.theirs.put(f"process-instance/{changed}/variables/total", value=5)

    assert f"in {changed}, which" in engines.run("commit", code=6)["problems"][0]


@in_both_layouts
def test_a_service_that_has_switched_before_the_commit_starts_nothing(engines):
    message = tag("messageEventDefinition", messageRef="message")
    engines.theirs.deploy(line(external("ship")).replace(b"</startEvent>", f"{message}</startEvent>".encode()))
    engines.theirs.deploy(PACKING)
    (start,) = engines.theirs.get("event-subscription")
    starts = [("process-definition/key/packing/start", {}), ("message", {"messageName": start["eventName"]})] * 4
    engines.run("stage")

    for path, body in starts:
        assert_refused(engines.ours.send("POST", path, json=body), 400, "staged by an import")

    engines.run("commit")
    for path, body in starts:
        engines.ours.post(path, **body)


def test_an_abort_that_cannot_delete_a_version_says_how_to_go_on(engines):
    engines.theirs.deploy(line(external("ship")))
    engines.move()
    engines.run("finish")
    engines.theirs.deploy(line(external("pack")))
    engines.run("stage")
    started = engines.ours.start("process")

    assert "The source is active again" in engines.run("abort", code=6)["detail"]

    engines.ours.send("DELETE", f"process-instance/{started}")
    assert engines.run("abort")["phase"] is None


def test_an_instance_that_is_left_goes_on_in_the_source_and_can_follow_later(engines):
    theirs = engines.theirs
    moved, stuck = open_shop(theirs, 2)
    theirs.put(f"process-instance/{stuck}/variables/raw", type="Bytes", value="AA==")
    engines.run("stage", code=6)
    engines.run("commit", code=6)

    engines.run("commit", "--leave", stuck)

    (task,) = theirs.fetch("pack")
    theirs.report(task, "complete")
    assert len(theirs.get("job", active=True)) == 2
    engines.run("finish")
    assert (list_active(engines.ours), list_active(theirs)) == ({moved}, {stuck})
    theirs.send("DELETE", f"process-instance/{stuck}/variables/raw")
    engines.move()
    assert list_active(engines.ours) == {moved, stuck}
    assert len(engines.ours.get("process-definition")) == 2


@in_both_layouts
def test_only_an_unchanged_instance_is_withdrawn(engines):
    orders = open_shop(engines.theirs, 3)
    engines.move()
    completed, _ = engines.ours.fetch("pack", limit=1) + engines.ours.fetch("pack", limit=1)
    engines.ours.report(completed, "complete")

    report = engines.run("withdraw", "--all", code=6)

    staying = {it["id"] for it in report["refused"]}
    assert len(staying) == 2
    assert (list_active(engines.ours), list_active(engines.theirs)) == (staying, set(orders) - staying)
    engines.run("finish")
    assert len(engines.theirs.fetch("pack")) == 1


def test_a_copy_stays_if_its_original_is_gone_and_an_original_if_it_was_activated(engines):
    gone, woken = open_shop(engines.theirs, 2)
    engines.move()
    engines.theirs.send("DELETE", f"process-instance/{gone}")
    engines.theirs.put(f"process-instance/{woken}/suspended", suspended=False)

    engines.run("withdraw", gone, code=6)
    engines.run("finish", code=6)

    assert (list_active(engines.ours), list_active(engines.theirs)) == ({gone, woken}, {woken})


@pytest.mark.parametrize("is_suspended", [True, False])
def test_originals_that_were_kept_are_not_imported_twice(engines, is_suspended):
    (order,) = open_shop(engines.theirs, 1)
    engines.move()
    engines.run("finish", "--keep-source")
    engines.theirs.put(f"process-instance/{order}/suspended", suspended=is_suspended)

    for command in ("check", "stage"):
        assert "an earlier import" in engines.run(command, code=6)["refused"][0]["reason"]


@pytest.mark.parametrize(
    ("prepare", "options", "problem"),
    [
        (lambda it: it.ours.deploy(ORDER), [], "has other versions of the process 'order'"),
        (lambda it: it.theirs.deploy(line(node("serviceTask", "x", c_expression="${shop.pay()}"))), [], "model.bpmn"),
        (lambda it: it.theirs.put(f"job/{it.theirs.ids('job').pop()}/suspended", suspended=True), [], "on its own"),
        (suspend_definitions, [], "The whole application is suspended"),
        (add_large_files, [], "limit document_megabytes to 5"),
        (id, ["--process", "order"], "Add --process packing"),
        (id, ["--process", "packing"], "Add --process order"),
    ],
)
def test_a_problem_stops_the_import_before_the_source_is_suspended(engines, prepare, options, problem):
    orders = open_shop(engines.theirs, 1)
    prepare(engines)

    report = engines.run("stage", *options, code=6)

    assert problem in report["problems"][0]
    assert (report["phase"], list_active(engines.theirs)) == (None, set(orders))


def test_an_import_takes_one_tenant(engines):
    started = {}
    for tenant in ("north", "south"):
        files = {"a.bpmn": ("a.bpmn", PACKING)}
        result_of(engines.theirs.send("POST", "deployment/create", files=files, data={"tenant-id": tenant}))
        started[tenant] = engines.theirs.post(f"process-definition/key/packing/tenant-id/{tenant}/start")["id"]
    assert "--tenant 'north', --tenant 'south'" in engines.run("check", code=2)["detail"]

    engines.run("stage", "--tenant", "south")
    engines.run("abort")

    engines.move("--tenant", "north")

    assert engines.ours.ids("process-instance", tenantIdIn="north") == {started["north"]}
    assert list_active(engines.theirs) == {started["south"]}


def test_a_step_at_another_address_needs_a_confirmation(engines):
    engines.theirs.deploy(line(external("ship")))
    engines.run("stage")
    command = "abort", CLUSTER_ID, f"{engines.theirs.url}/engine/default", "--yes"

    assert "add --new-address" in engines.invoke(*command).stderr
    assert engines.invoke(*command, "--new-address").exit_code == 0


def test_after_an_abort_an_overdue_start_reaches_the_waiting_instances(engines):
    theirs = engines.theirs
    signal = tag("signalEventDefinition", signalRef="signal")
    alarm = line(node("endEvent", "throw", signal), process_id="alarm")
    theirs.deploy(alarm.replace(b"</startEvent>", f"{DEADLINE}</startEvent>".encode()))
    theirs.deploy(line(node("intermediateCatchEvent", "wait", signal), external("rescue")))
    for _ in range(20):
        theirs.start("process")
    engines.run("stage")
    theirs.put(f"job/{theirs.ids('job').pop()}/duedate", duedate="2020-01-01T00:00:00.000+0000")

    engines.run("abort")

    wait_until(lambda: not theirs.get("job"))
    assert len(theirs.fetch("rescue")) == 20


def test_a_commit_that_has_waited_at_its_question_does_not_undo_an_abort(engines, monkeypatch):
    orders = open_shop(engines.theirs, 1)
    engines.run("stage")
    monkeypatch.setattr(common, "confirm", lambda question: "Commit?" in question and engines.run("abort"))

    engines.run("commit", code=6)

    assert list_active(engines.theirs) == set(orders)


def test_an_old_version_that_is_refused_stops_only_its_instances(engines):
    engines.theirs.deploy(line(external("ship"), node("serviceTask", "pay", c_expression="${shop.pay()}")))
    old = engines.theirs.start("process")
    engines.theirs.deploy(line(external("ship")))
    engines.run("stage", "--leave", old)

    for command in ("check", "stage"):
        report = engines.run(command, code=6)
        assert (report["version_count"], report["problems"], report["refused"][0]["id"]) == (1, [], old)


def test_finish_names_an_original_that_has_run_too(engines):
    engines.theirs.deploy(line(external("ship")))
    order = engines.theirs.start("process")
    engines.move()
    engines.theirs.put(f"process-instance/{order}/suspended", suspended=False)
    engines.theirs.report(*engines.theirs.fetch("ship"), "complete")

    report = engines.run("finish", code=6)

    assert (report["instance_count"], report["refused"][0]["id"]) == (0, order)
