"""What holds a called instance shows on every instance above it."""

import json
from contextlib import nullcontext

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view import dispatch
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import clear_tables
from flowplane_engine.view.queries import instances
from flowplane_engine.view.stalls import finder
from tests.languages.bpmn.build import call, end, parallel, process, service_task, start
from tests.view.scenario import ViewScenario

ORDER = process(start(), call("ship", "shipping"), end())
SHIPPING = process(start(), call("label", "labelling"), end(), process_id="shipping")
LABELLING = process(start(), service_task("print"), end(), process_id="labelling")


@pytest.fixture
def shop(tmp_path):
    """An order whose incident is two calls down, and an order without one."""
    shop = ViewScenario(LABELLING, SHIPPING, ORDER, settings=ViewSettings(str(tmp_path)))
    shop.start({"number": "B-17"})
    shop.order, shop.shipping, shop.labelling = shop.chain = sorted(shop.keys())
    fail(shop)
    shop.healthy = shop.start({"number": "B-18"})
    return shop


def fail(shop, message="out of paper"):
    shop.do(shop.engine.fail_job, shop.take("print")[0].key, 0, message=message)


def change(shop, path, method="POST", **body):
    response = shop.request(path, method=method, body=body)
    assert response.status == 200, response.detail
    return json.loads(response.body)


def count_by_process(shop):
    return {it["process_id"]: it["incident_count"] for it in shop.ask("processes")["items"] if it["incident_count"]}


def list_retried(shop, repair):
    return [int(it["instance_key"]) for it in shop.ask(f"repairs/{repair}/instances")["items"]]


def test_a_caller_shows_the_incident_at_its_call_activity(shop):
    order = shop.ask(f"instances/{shop.order}")
    assert (order["incident_count"], order["called_incident_count"]) == (1, 1)
    assert order["elements"]["ship"]["incident_count"] == 1
    assert [it["element_id"] for it in order["timeline"]["items"] if it["is_blocked"]] == ["ship"]
    (cause,) = order["tokens"][0]["causes"]
    assert (cause["instance_key"], cause["element_id"]) == (str(shop.labelling), "print")
    assert cause["incidents"][0]["message"] == "out of paper"
    assert [it["id"] for it in order["stalls"]] == [cause["stall_id"]]
    healthy = shop.ask(f"instances/{shop.healthy}")
    assert (healthy["incident_count"], healthy["tokens"][0]["causes"]) == (0, [])


@pytest.mark.parametrize("few", [1, 5000])
def test_filters_find_every_caller(shop, monkeypatch, few):
    monkeypatch.setattr(instances, "_FEW", few)
    for state in ("incident", "stuck", ["incident", "completed"], ["stuck", "completed"]):
        assert sorted(shop.keys(state=state)) == shop.chain
        assert shop.keys(state=state, process="process", element="ship") == [shop.order]
    assert sorted(shop.keys(message="paper")) == shop.chain
    assert (
        sorted(int(it["processInstanceKey"]) for it in shop.find("process-instances", hasIncident=True)) == shop.chain
    )
    (incident,) = shop.keys("incidents")
    assert shop.keys("incidents", process="process", element="ship", instance=shop.order) == [incident]
    assert shop.keys("incidents", instance=shop.healthy) == shop.keys("incidents", element="start") == []
    assert shop.keys(incident=incident) == shop.keys(stall=shop.ask("stalls")["items"][0]["id"]) == [shop.labelling]


def test_a_filter_does_not_follow_the_calls_of_healthy_instances(shop, monkeypatch):
    monkeypatch.setattr(instances, "_FEW", 1)
    monkeypatch.setattr(dispatch, "limiting_time", lambda *_: nullcontext())
    monkeypatch.setattr(finder.StallFinder, "find", lambda *_: [])

    def count_instructions():
        shop.keys(state="incident")
        instructions = []
        shop.database.set_progress_handler(lambda: instructions.append(1), 1)
        assert shop.keys(state="incident", process="process") == [shop.order]
        return len(instructions)

    before = count_instructions()
    for _ in range(50):
        shop.start()
    assert count_instructions() < before + 50 * 40


def test_each_process_counts_the_incident_and_the_cluster_counts_it_once(shop):
    assert count_by_process(shop) == {"process": 1, "shipping": 1, "labelling": 1}
    shown = shop.ask("processes/process")
    assert shown["incident_count"] == shown["called_incident_count"] == shown["elements"]["ship"]["incident_count"] == 1
    overview = shop.ask("overview")
    assert (overview["incident_count"], overview["stalls"]["stuck_count"]) == (1, 3)


def test_a_process_that_calls_itself_counts_an_incident_once():
    scenario = ViewScenario(process(start(), service_task("print"), call("again", "process"), end()))
    scenario.start()
    scenario.complete("print")
    scenario.complete("print")
    fail(scenario)
    shown = scenario.ask("processes/process")
    assert count_by_process(scenario) == {"process": 1}
    assert (shown["incident_count"], shown["elements"]["again"]["incident_count"]) == (1, 1)


@pytest.mark.parametrize("is_resolved", [True, False])
def test_the_mark_ends_with_the_incident(shop, is_resolved):
    if is_resolved:
        shop.do(shop.engine.update_job_retries, shop.keys("jobs", state="blocked")[0], 1)
        shop.resolve()
    else:
        shop.do(shop.engine.cancel_instance, shop.order)
    assert (shop.keys(state="incident"), shop.keys(state="stuck"), count_by_process(shop)) == ([], [], {})
    assert shop.ask(f"instances/{shop.order}")["incident_count"] == 0


def test_the_mark_follows_a_migration():
    other = process(start(), call("send", "shipping"), end(), process_id="other")
    shop = ViewScenario(LABELLING, SHIPPING, ORDER, other)
    order = shop.start()
    fail(shop)
    shop.do(shop.engine.migrate_instance, order, int(shop.ask("processes/other")["definition_key"]), {"ship": "send"})
    assert count_by_process(shop) == {"other": 1, "shipping": 1, "labelling": 1}
    assert shop.ask(f"instances/{order}")["elements"]["send"]["incident_count"] == 1


def test_a_history_that_began_from_a_snapshot_marks_the_callers(shop):
    clear_tables(shop.database)
    shop.projection = Projection(shop.database)
    shop.continue_from_snapshot()
    assert sorted(shop.keys(state="incident")) == shop.chain


def test_a_list_shows_the_one_failed_call_among_many():
    branches = [["fork", call(f"call-{number}", "labelling")] for number in range(6)]
    shop = ViewScenario(LABELLING, process(start(), parallel("fork"), *branches))
    shop.start()
    shop.take("print", 5)
    fail(shop)
    (order,) = shop.ask("instances", process="process")["items"]
    assert [len(it["causes"]) for it in order["tokens"]] == [1, 0, 0]


def test_a_caller_is_stuck_while_a_called_instance_lacks_a_worker(shop):
    shop.see_worker("print", seconds=7 * 86_400)
    shop.wait(86_400)
    assert sorted(shop.keys(state="stuck", process="process")) == [shop.order, shop.healthy]
    assert [it["reason"] for it in shop.ask(f"instances/{shop.healthy}")["stalls"]] == ["no_worker"]


def test_an_incident_names_the_business_key_of_its_caller(shop):
    change(shop, "processes/process/business-key", "PUT", variable="number")
    assert shop.ask("incidents")["items"][0]["caller_business_key"] == "B-17"
    assert shop.ask(f"instances/{shop.labelling}")["caller_business_key"] == "B-17"
    for path in ("incidents", "instances", f"instances/{shop.labelling}"):
        assert "B-17" not in str(shop.ask(path, scopes={"workflows:read"}))


def test_a_retry_of_callers_retries_each_incident_once(shop):
    def retry(selection, **action):
        return list_retried(shop, change(shop, "repairs", action={"type": "retry", **action}, **selection)["id"])

    order = {"instances": [shop.order]}
    assert retry(order) == retry(order, element="ship") == retry({"filter": {"state": "incident"}}) == [shop.labelling]
    # These retries mean no incident of the called instance, so the order is skipped.
    assert retry(order, element="start") == retry(order, variables={"number": 1}) == [shop.order]
    batch = shop.read("POST /process-instances/incident-resolution", filter={"processDefinitionId": "process"})
    assert list_retried(shop, batch["batchOperationKey"]) == [shop.labelling]
    fail(shop, message="out of ink")
    assert retry({"filter": {"process": "process", "message": "paper", "include_callers": True}}) == [shop.labelling]


@pytest.mark.parametrize("few", [1, 5000])
@pytest.mark.parametrize("wanted", [{"state": "incident"}, {"state": "stuck"}, {"message": "paper"}])
def test_a_batch_operation_changes_callers_only_on_request(shop, monkeypatch, few, wanted):
    monkeypatch.setattr(instances, "_FEW", few)
    for action in ({"type": "cancel"}, {"type": "set_variables", "variables": {"number": 1}}):
        repair = change(shop, "repairs", action=action, filter=wanted)
        assert list_retried(shop, repair["id"]) == [shop.labelling]
        repair = change(shop, "repairs", action=action, filter=wanted | {"include_callers": True})
        assert list_retried(shop, repair["id"]) == shop.chain


def test_including_callers_is_no_filter_by_itself(shop):
    body = {"action": {"type": "cancel"}, "filter": {"include_callers": True}}
    assert shop.request("repairs", method="POST", body=body).status == 400


def test_a_batch_operation_that_misses_only_callers_says_how_to_include_them(shop):
    body = {"action": {"type": "retry"}, "filter": {"process": "process", "state": "incident"}}
    response = shop.request("repairs", method="POST", body=body)
    assert response.status == 409
    assert "include_callers" in response.detail


def test_an_earlier_diagram_shows_the_called_incidents_of_its_time():
    tasks = ["fork", *map(service_task, ("before", "during", "after"))]
    shop = ViewScenario(LABELLING, SHIPPING, process(start(), parallel("fork"), call("ship", "shipping"), tasks))
    order = shop.start()
    fail(shop)
    shop.complete("before")
    shop.wait(1)
    shop.do(shop.engine.update_job_retries, shop.keys("jobs", state="blocked")[0], 1)
    shop.resolve()
    shop.complete("during")
    shop.complete("print")
    steps = [shop.ask(f"instances/{order}/step", element_id=it) for it in ("ship", "during", "after")]
    assert [it["elements"]["ship"]["incident_count"] for it in steps] == [0, 1, 0]


def test_a_webhook_for_a_caller_hears_of_an_alert_that_it_joins_late_and_leaves_early(tmp_path):
    shop = ViewScenario(LABELLING, SHIPPING, ORDER, settings=ViewSettings(str(tmp_path)))
    change(shop, "webhooks", url="https://alerts.example.com/", processes=["process"])

    def list_messages():
        for _ in range(10):
            shop.wait(60)
            shop.view.alerts.update(shop.view.stalls.find(shop.now), shop.now, shop.now / 1000, is_complete=True)
        return [kind for (kind,) in shop.database.execute("SELECT type FROM deliveries ORDER BY id")]

    alone = shop.start(process_id="labelling")
    fail(shop)
    assert list_messages() == []
    order = shop.start()
    fail(shop)
    assert list_messages() == ["alert.opened"]
    shop.do(shop.engine.cancel_instance, order)
    assert list_messages() == ["alert.opened"]
    shop.do(shop.engine.cancel_instance, alone)
    assert list_messages() == ["alert.opened", "alert.closed"]
