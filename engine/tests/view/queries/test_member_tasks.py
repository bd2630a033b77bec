"""Members see only their tasks, and the engine alone decides who gets and completes one. Both kinds behave alike."""

import json

import pytest
from flowplane_engine.core.rejections import CommandRejected
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import end, process, start, user_task
from tests.view.scenario import ViewScenario
from tests.view.tasks.members import ADA, ASSIGNMENT, BEN, BOSS, CREDENTIAL, CY, listed, open_task, scopes_of, work


@pytest.fixture(params=[True, False], ids=["native", "job"])
def model(request):
    return process(start(), user_task("approve", native=request.param, assignment=ASSIGNMENT), end())


@pytest.fixture
def scenario(model):
    return ViewScenario(model)


def test_each_list_has_only_the_callers_tasks_once_and_names_match_in_any_case(scenario):
    own, shared = open_task(scenario, owner="ADA@X.test"), open_task(scenario, groups=["Sales", "BU\u0308RO"])
    taken, named = open_task(scenario, owner=BEN.address, groups=["sales"]), open_task(scenario, users=["Cy@x.test"])
    unnamed, crossed = open_task(scenario), open_task(scenario, groups=[ADA.address], users=["sales"])
    expected = {
        ADA: [[own], [shared, taken], [shared], [own, shared, taken]],
        CY: [[], [named], [named], [named]],
        BOSS: [[], [], [shared, named, unnamed, crossed], [own, shared, taken, named, unnamed, crossed]],
    }
    for caller, lists in expected.items():
        assert [listed(scenario, caller, it) for it in ("mine", "groups", "unassigned", "all")] == lists
        assert scenario.ask("tasks", scopes=scopes_of(caller), limit=1)["total"] == len(lists[3])
        assert listed(scenario, caller, "waiting") == (lists[0] + lists[2])
        for key in scenario.keys("tasks"):
            assert scenario.request(f"tasks/{key}", scopes_of(caller)).status == (200 if key in lists[3] else 404)
    assert scenario.request("tasks", frozenset({"workflows:read", "variables:read"})).status == 403
    assert scenario.request("instances", scopes_of(ADA)).status == 403


def test_the_first_claim_wins_and_a_hand_over_ends_the_right_to_complete(model):
    # This scenario replays its log and restores a snapshot after each command.
    scenario = Scenario(model)
    key = open_task(scenario, groups=["sales"])
    for _ in range(2):
        work(scenario, key, ADA, "claim")
    for action in ("claim", "change", "complete"):
        with pytest.raises(CommandRejected, match="now assigned to ada"):
            work(scenario, key, BEN, action, assignee="")
        with pytest.raises(CommandRejected, match="no such open task"):
            work(scenario, key, CY, action, assignee="")
    work(scenario, key, ADA, "change", assignee=CY.address)
    for stale in ((ADA, "complete"), (BOSS, "complete"), (BOSS, "change", ADA.address)):
        with pytest.raises(CommandRejected, match="now assigned to cy"):
            work(scenario, key, *stale, assignee="")
    work(scenario, key, CY, "complete")
    with pytest.raises(CommandRejected, match="no such open task"):
        work(scenario, key, CY, "complete")
    work(scenario, open_task(scenario, owner=ADA.address), CREDENTIAL, "complete")


def test_a_claim_reaches_a_view_by_a_snapshot_and_a_done_task_leaves_with_its_history(scenario):
    scenario.is_following = False
    key = open_task(scenario, groups=["sales"])
    work(scenario, key, ADA, "claim")
    scenario.continue_from_snapshot()
    assert listed(scenario, ADA, "mine") == [key]
    work(scenario, key, ADA, "complete")
    scenario.do(scenario.engine.cancel_instance, scenario.start({"owner": ADA.address}))
    assert [listed(scenario, it, "done") for it in (ADA, BEN, BOSS)] == [[key], [], [key]]
    assert scenario.request(f"tasks/{key}", scopes_of(BEN)).status == 404
    assert scenario.keys("tasks") == []
    scenario.database.execute("DELETE FROM instances")
    assert scenario.database.execute("SELECT * FROM task_inboxes").fetchall() == []


def test_lists_follow_priority_and_due_date_page_by_page(scenario):
    plain, late, soon, urgent = (open_task(scenario, groups=["sales", "büro"]) for _ in range(4))
    work(scenario, late, ADA, "change", dueDate="9999-12-31")
    work(scenario, soon, ADA, "change", dueDate="0001-01-01")
    work(scenario, urgent, ADA, "change", priority="51")
    assert listed(scenario, ADA, "all", sort="due") == [soon, late, plain, urgent]
    first = scenario.ask("tasks", scopes=scopes_of(ADA), limit=2)
    rest = listed(scenario, ADA, "all", cursor=first["next_cursor"])
    assert [int(it["key"]) for it in first["items"]] + rest == [urgent, soon, late, plain]


def test_the_lists_and_the_engine_agree_after_a_job_has_migrated():
    first, second = (process(start(), user_task("a", assignment={"assignee": it.address}), end()) for it in (ADA, BEN))
    scenario = ViewScenario(first)
    instance = scenario.start()
    (deployed,) = scenario.do(scenario.engine.deploy, [("b.bpmn", second)])
    scenario.do(scenario.engine.migrate_instance, instance, deployed.model.key, {"a": "a"})
    (task,) = scenario.ask("tasks")["items"]
    assert task["assignee"] in json.loads(scenario.engine.state.waits[int(task["key"])].headers).values()
