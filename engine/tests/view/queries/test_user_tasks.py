"""The view's user tasks: equal to the engine's, found by an index, and kept after their end."""

import json

import pytest
from flowplane_engine.node.gateway.calls.user_task_rows import UserTaskRow
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.retention import delete_old
from msgspec.structs import replace
from tests.languages.bpmn.build import end, process, start, user_task
from tests.view.scenario import ViewScenario

ASSIGNMENT = {"assignee": "=owner", "candidateGroups": "=groups"}
FORM = {"formId": "form", "bindingType": "versionTag", "versionTag": "a"}
TASK = user_task("approve", native=True, assignment=ASSIGNMENT, form=FORM, inputs={"total": "=2"})
ANY_STATE = {"$exists": True}


@pytest.fixture
def scenario():
    return ViewScenario(process(start(), TASK, end()))


def open_task(scenario, **variables):
    scenario.start(variables)
    return max(scenario.engine.state.user_tasks)


def states(scenario, **conditions):
    return [it["state"] for it in scenario.find("user-tasks", **conditions)]


def assert_as_in_engine(scenario):
    state = scenario.engine.state
    expected = [dict(UserTaskRow(it, state)) for _, it in sorted(state.user_tasks.items())]
    assert scenario.find("user-tasks") == json.loads(json.dumps(expected))


def test_a_task_follows_changes_a_later_form_a_migration_and_a_snapshot(scenario):
    engine = scenario.engine
    instance = scenario.start({"groups": ["sales", "sales"]}, business_id="o-1")
    scenario.do(engine.change_user_task, open_task(scenario), {"assignee": "ada", "dueDate": "2027-01-01"})
    for tag in (b"b", b"a", rb"\ud800"):
        scenario.do(engine.deploy, [("a.form", b'{"id": "form", "versionTag": "%s", "components": []}' % tag)])
        assert_as_in_engine(scenario)
    (other,) = scenario.do(engine.deploy, [("b.bpmn", process(start(), user_task("check", native=True), end()))])
    scenario.do(engine.migrate_instance, instance, other.model.key, {"approve": "check"})
    assert_as_in_engine(scenario)

    scenario.is_following = False
    scenario.do(engine.cancel_instance, instance)
    open_task(scenario, owner="bob")
    scenario.continue_from_snapshot()
    assert_as_in_engine(scenario)
    assert states(scenario, state=ANY_STATE) == ["CREATED"] * 2


def test_ended_tasks_are_found_on_request_until_their_instances_expire(scenario):
    scenario.do(scenario.engine.complete_user_task, done := open_task(scenario, owner="ada", total=1))
    scenario.do(scenario.engine.cancel_instance, scenario.start({"owner": "ada"}))
    open_task(scenario)

    assert states(scenario) == states(scenario, completionDate={"$exists": False}) == ["CREATED"]
    assert states(scenario, userTaskKey=done) == []
    assert states(scenario, assignee="ada", completionDate={"$gt": "2000-01-01"}) == ["COMPLETED", "CANCELED"]
    assert states(scenario, **{"$or": [{"state": "CANCELED"}, {"state": "CREATED"}]}) == ["CANCELED", "CREATED"]
    variables = scenario.read("POST /user-tasks/{key}/variables/search", done)["items"]
    assert [(it["name"], it["value"]) for it in variables] == [("owner", '"ada"'), ("total", "2")]
    scenario.view.settings = replace(scenario.view.settings, is_test=True)
    assert len(states(scenario)) == 3

    list(delete_old(scenario.database, scenario.now + 1, 0, 0))
    assert states(scenario) == ["CREATED"]
    assert "ada" not in "".join(scenario.database.iterdump())


def test_a_task_has_the_states_and_corrections_of_its_listeners():
    listeners = {it: it for it in ("creating", "assigning", "canceling")}
    scenario = ViewScenario(process(start(), user_task("ask", native=True, assignment=ASSIGNMENT, listeners=listeners)))
    instance = scenario.start({"owner": "ada"})
    assert states(scenario) == ["CREATING"]
    scenario.is_following = False
    scenario.complete("creating")
    scenario.continue_from_snapshot()
    assert (states(scenario), states(scenario, state="CREATED")) == (["ASSIGNING"], [])
    scenario.complete("assigning", corrections={"assignee": "bob"})
    assert states(scenario, assignee="bob") == ["CREATED"]
    scenario.do(scenario.engine.cancel_instance, instance)
    assert_as_in_engine(scenario)
    scenario.complete("canceling")
    assert states(scenario, state=ANY_STATE) == ["CANCELED"]


def test_a_task_for_a_worker_is_stored_but_not_listed():
    scenario = ViewScenario(process(start(), user_task("approve", assignment=ASSIGNMENT), end()))
    key = scenario.start({"owner": "ada"})
    assert scenario.database.execute("SELECT is_native, assignee FROM user_tasks").fetchall() == [(0, "ada")]
    assert states(scenario) == states(scenario, processInstanceKey=key) == []


@pytest.mark.parametrize("source", ["log", "snapshot"])
def test_tasks_catch_up_with_a_history_that_an_earlier_release_has_continued(scenario, source):
    done, changed = open_task(scenario), open_task(scenario, owner="ada")
    known, scenario.projection.tasks.position = len(scenario.log), None
    scenario.do(scenario.engine.complete_user_task, done)
    scenario.do(scenario.engine.change_user_task, changed, {"assignee": "bob"})
    open_task(scenario, groups=["sales"])

    tasks = Projection(scenario.database).tasks
    assert tasks.position == scenario.position - 3
    if source == "log":
        tasks.store_batches([StoredBatch(scenario.now, scenario.log[known:])], scenario.position)
    else:
        list(tasks.restore(memoryview(scenario.engine.snapshot()), scenario.position))
    assert_as_in_engine(scenario)
    assert states(scenario, state=ANY_STATE) == ["COMPLETED", "CREATED", "CREATED"]


def count_steps(scenario, conditions):
    """Return SQLite's steps for two pages, the newest first."""
    steps, database = [], scenario.database
    query = {"filter": conditions, "sort": [{"field": "creationDate", "order": "DESC"}], "page": {"limit": 5}}
    # A request sets a handler of its own, before its first statement.
    database.set_trace_callback(lambda _: database.set_progress_handler(lambda: steps.append(1), 1))
    query["page"]["after"] = scenario.read("POST /user-tasks/search", **query)["page"]["endCursor"]
    scenario.read("POST /user-tasks/search", **query)
    database.set_trace_callback(None)
    return len(steps)


def test_the_cost_of_a_page_does_not_grow_with_the_open_tasks(scenario):
    filters = {}, {"candidateGroup": "sales", "state": "CREATED"}, {"assignee": "ada"}, {"assignee": "nobody"}
    costs = []
    for count in (30, 300):
        for _ in range(count):
            scenario.start({"owner": "ada", "groups": ["sales"]})
            scenario.wait(1)
        costs.append([count_steps(scenario, it) for it in filters])
    assert all(0 < many < 1.1 * few for few, many in zip(*costs, strict=True)), costs
    assert scenario.read("POST /user-tasks/search", filter=filters[1])["page"]["totalItems"] == 330
