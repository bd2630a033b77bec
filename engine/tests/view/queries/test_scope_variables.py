"""The history shows output collections, and the variables of compensation handlers, as the engine has them."""

import json

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from tests.conformance.variable_models import keys_of, part, set_local, undo
from tests.core.camunda7 import build as c7
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task
from tests.view.scenario import ViewScenario


def voting(count, name="votes"):
    each = b.loop(f"=for i in 1..{count} return i", results=name, result="=answer", sequential=True)
    return b.process(b.start(), service_task("vote", loop=each))


def search(scenario, name="votes"):
    found = scenario.read("POST /variables/search", query="truncateValues=false", filter={"name": name})["items"]
    assert not any(it["isTruncated"] for it in found)
    return [json.loads(it["value"]) for it in found]


def inputs_of(scenario, key, element_key):
    step = scenario.ask(f"instances/{key}/step", element_key=element_key)
    return {it["name"]: it["value"] for it in step["variables"]["inputs"]}


@pytest.mark.parametrize(("count", "length"), [(2, 1), (70, 30), (3, 40_000)])
def test_a_search_finds_each_result_at_once(count, length):
    scenario = ViewScenario(voting(count))
    scenario.start()
    expected = [None] * count
    for index in range(count):
        assert search(scenario) == [expected]
        expected[index] = f"{index}" + "ä" * length
        scenario.complete("vote", {"answer": expected[index]})
    assert search(scenario) == [expected, expected]
    assert not scenario.database.execute("SELECT 1 FROM collection_parts").fetchall()


def test_a_collection_follows_a_snapshot_a_correction_and_a_migration():
    scenario = ViewScenario(voting(3))
    scenario.is_following = False
    key = scenario.start()
    scenario.complete("vote", {"answer": 1})
    scenario.continue_from_snapshot()
    assert search(scenario) == [[1, None, None]]
    set_local(scenario, keys_of(scenario, "vote")[0], votes=[7, None, None])
    (deployed,) = scenario.do(scenario.engine.deploy, [("model.bpmn", voting(3, "renamed"))])
    scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, {})
    scenario.complete("vote", {"answer": 2})
    assert search(scenario, "renamed") == [[7, 2, None]]


@pytest.mark.parametrize(("length", "shown"), [(1, '["x",null]'), (2000, None)])
def test_a_step_shows_the_collection_that_it_saw_or_no_value(length, shown):
    scenario = ViewScenario(voting(2))
    key = scenario.start()
    scenario.complete("vote", {"answer": "x" * length})
    second = keys_of(scenario, "vote")[-1]
    scenario.complete("vote", {"answer": "y"})
    assert inputs_of(scenario, key, second)["votes"] == shown


def test_a_handler_shows_its_subprocess_but_not_its_completed_activity():
    handler = b.user_task("cancel", native=True, undoes=True)
    trip = part(b.task("book", inputs={"x": "=2"}), *undo("book", handler), inputs={"y": "=3"})
    scenario = ViewScenario(b.process(b.start(), trip, b.throw("regret", b.compensation())))
    key = scenario.start({"x": 1})
    (task,) = scenario.all_jobs()
    found = scenario.read("POST /user-tasks/{key}/variables/search", str(task.key))["items"]
    assert {it["name"]: it["value"] for it in found} == inputs_of(scenario, key, task.owner.key) == {"x": "1", "y": "3"}


def test_a_handler_shows_the_current_value_of_a_completed_collection():
    trip = part(b.task("book"), *undo("book"), loop=b.loop("=[1]", results="all", result="=1"))
    path = trip, b.script_task("clear", "=[]", "all"), b.throw("regret", b.compensation())
    scenario = ViewScenario(b.process(b.start(), *path))
    key = scenario.start()
    assert inputs_of(scenario, key, keys_of(scenario, "undo-book")[0]) == {"all": "[]", "loopCounter": "1"}
    assert scenario.complete("undo-book") == {"all": [], "loopCounter": 1}


@pytest.mark.parametrize(("common_format", "expected"), [(6, {"hotel"}), (7, {"hotel", "why"})])
def test_a_camunda7_handler_shows_the_scopes_of_the_rules_by_which_it_began(common_format, expected):
    inner = c7.undo_with("book", c7.external("undo"))
    trip = c7.subprocess("trip", c7.node("task", "book"), beside=inner, settings=[c7.parameters({"seat": "7"})])
    own = c7.undo_with("trip", c7.external("cancel"))
    outer = c7.subprocess("outer", trip, beside=own, settings=[c7.parameters({"hotel": "Ritz"})])
    scenario = ViewScenario(c7.line(outer, c7.compensate("", c7.parameters({"why": "late"}))))
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))

    key = scenario.start()

    assert set(inputs_of(scenario, key, keys_of(scenario, "cancel")[0])) == set(scenario.complete("cancel")) == expected


def start_ad_hoc():
    active = '=for i in 1..5 return "vote"'
    tools = b.ad_hoc("tools", [service_task("vote")], active=active, results="votes", result="=answer")
    scenario = ViewScenario(b.process(b.start(), tools))
    scenario.start()
    return scenario


@pytest.mark.parametrize("length", [2000, 20_000])
def test_a_search_finds_the_results_that_an_ad_hoc_subprocess_has_appended(length):
    scenario = start_ad_hoc()
    answers = [f"{index}" + "ä" * length for index in range(4)]
    for answer in answers:
        scenario.complete("vote", {"answer": answer})
    assert search(scenario) == [answers]


def test_an_appended_result_counts_after_a_full_disk_has_cut_the_list():
    scenario = start_ad_hoc()
    scenario.complete("vote", {"answer": "x" * 70_000})
    scenario.database.execute("DELETE FROM large_values")
    scenario.complete("vote", {"answer": 1})
    assert scenario.database.execute("SELECT size FROM variables WHERE name = 'votes'").fetchall() == [(70_006,)]
