"""Who sees an output collection while it is being filled, who can change it, and what a large one costs."""

import json

import msgspec
import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.node.gateway.calls.user_task_rows import list_variables
from tests.conformance.variable_models import keys_of, play, set_local
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task

EACH = b.loop("=[1, 2]", "item", "votes", "=answer", sequential=True)
AD_HOC = b.ad_hoc("votes", [service_task("vote")], active='=["vote", "vote"]', results="votes", result="=answer")
MULTI_INSTANCE = service_task("votes", "vote", loop=EACH)


def test_a_user_task_sees_it():
    scenario, _ = play(b.user_task("vote", native=True, loop=EACH))
    scenario.do(scenario.engine.complete_job, scenario.all_jobs()[0].key, b'{"answer": 1}')
    assert [it["value"] for it in list_variables(scenario.all_jobs()[0]) if it["name"] == "votes"] == ["[1,null]"]


def test_a_called_process_sees_it_and_cannot_return_an_older_one():
    scenario, key = play(b.call("call", "called", loop=EACH))
    scenario.complete("child", {"answer": 1})
    assert scenario.variables(key) == {}
    assert scenario.complete("child", {"answer": 2})["votes"] == [1, None]
    assert scenario.results[key] == {"votes": [1, 2]}


def test_a_condition_reacts_to_a_result():
    scenario, _ = play(
        MULTI_INSTANCE, [b.boundary("veto", "votes", b.condition('=list contains(votes, "no")')), service_task("stop")]
    )
    scenario.complete("vote", {"answer": "no"})
    assert scenario.jobs() == ["stop"]


@pytest.mark.parametrize(("activity", "correction"), [(MULTI_INSTANCE, [7, None]), (AD_HOC, [7])])
@pytest.mark.parametrize("is_local", [False, True])
def test_an_operator_can_correct_it(activity, correction, is_local):
    scenario, key = play(activity)
    scenario.complete("vote", {"answer": 1})
    if is_local:
        set_local(scenario, keys_of(scenario, "votes")[0], votes=correction)
    else:
        scenario.set(scenario.all_jobs()[0].owner.key, votes=correction)
    assert scenario.complete("vote", {"answer": 2})["votes"] == correction
    assert scenario.results[key] == {"votes": [7, 2]}


@pytest.mark.parametrize(("activity", "value"), [(MULTI_INSTANCE, [7]), (MULTI_INSTANCE, None), (AD_HOC, "text")])
def test_an_impossible_correction_changes_nothing(activity, value):
    scenario, _ = play(activity)
    before = scenario.engine.snapshot()
    with pytest.raises(CommandRejected):
        scenario.set(scenario.all_jobs()[0].owner.key, other=1, votes=value)
    assert scenario.engine.snapshot() == before


def test_a_modification_can_correct_it():
    scenario, key = play(AD_HOC)
    with pytest.raises(CommandRejected):
        scenario.activate(key, "vote", [("votes", b'{"votes": 7}')])
    scenario.activate(key, "vote", [("votes", b'{"votes": [7]}')])
    scenario.complete("vote", {"answer": 1})
    assert scenario.complete("vote")["votes"] == [7, 1]


def test_a_worker_gets_a_large_one_whether_or_not_it_names_it():
    scenario, _ = play(MULTI_INSTANCE, variables={"votes": "outer"})
    scenario.complete("vote", {"answer": "x" * 300_000})
    (job,) = scenario.take("vote")
    assert scenario.job_variables(job)["votes"] == ["x" * 300_000, None]
    assert json.loads(scenario.engine.job_variables(job, {"votes"})) == {"votes": ["x" * 300_000, None]}


def call_each(count, *, is_earlier=False, sequential=True, inputs=None, passed=None, variables=None):
    """With `is_earlier`, the version is deployed before the cluster's upgrade is done."""
    each = b.loop(f"=for i in 1..{count} return i", "item", "votes", "=answer", sequential=sequential)
    child = b.process(b.start(), service_task("child", inputs=inputs or {}), process_id="called")
    parent = b.process(b.start(), service_task("first"), b.call("call", "called", loop=each, inputs=passed or {}))
    scenario = Scenario(child, checks_each_command=False)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=6 if is_earlier else 7))
    scenario.do(scenario.engine.deploy, [("parent.bpmn", parent)])
    scenario.engine.take_over(MemoryLimits())
    (again,) = scenario.do(scenario.engine.deploy, [("parent.bpmn", parent)])
    assert ("lack a large output collection" in str(again.warnings)) is is_earlier
    scenario.restore_from_snapshot()
    scenario.start(variables or {})
    scenario.check()
    return scenario


def answer_first_call(scenario, size):
    scenario.complete("first")
    scenario.complete("child", {"answer": "x" * size})
    scenario.wait(1)


@pytest.mark.parametrize(
    ("size", "inputs", "is_earlier", "is_copied"),
    [
        (3_500_000, {}, False, True),
        (200_000, {}, True, True),
        (3_500_000, {}, True, False),
        (3_500_000, {"n": "=votes[2]"}, True, True),
    ],
)
def test_only_the_calls_of_an_earlier_version_can_lack_a_large_one(size, inputs, is_earlier, is_copied):
    scenario = call_each(30, is_earlier=is_earlier, inputs=inputs)

    answer_first_call(scenario, size)

    assert (scenario.complete("child").get("votes") == ["x" * size, *[None] * 29]) is is_copied


@pytest.mark.parametrize(("passed", "has_incident"), [({}, True), ({"votes": "=null"}, False)])
def test_one_that_would_overfill_a_called_process_is_an_incident_unless_it_is_hidden(monkeypatch, passed, has_incident):
    monkeypatch.setattr("flowplane_engine.core.execution.calls.MAX_VISIBLE_BYTES", 5000)
    scenario = call_each(30, passed=passed, variables={"text": "x" * 3000})

    answer_first_call(scenario, 3000)

    assert ("including the output collection 'votes'" in str(scenario.problems())) is has_incident


@pytest.mark.parametrize("is_earlier", [False, True])
def test_too_many_parallel_copies_stop_only_a_new_version(is_earlier):
    scenario = call_each(1000, is_earlier=is_earlier, sequential=False)
    scenario.do(scenario.engine.set_limits, {"instance_megabytes": 4})

    scenario.complete("first")
    for _ in range(10):
        scenario.wait(1)

    assert ("needs more than 4 MB" in str(scenario.problems())) is not is_earlier


def test_the_log_takes_little_for_each_item_of_a_large_activity():
    each = b.loop("=for i in 1..1000 return i", "item", "votes", "=item")
    files = b.process(b.start(), process_id="called"), b.process(b.start(), b.call("call", "called", loop=each))
    scenario = Scenario(*files, checks_each_command=False)
    key = scenario.start()
    while scenario.engine.next_due():
        scenario.wait(1)
    assert scenario.results[key] == {"votes": list(range(1, 1001))}
    assert len(msgspec.msgpack.encode(scenario.log)) < 1000 * 1000


def test_an_event_subprocess_that_watches_it_adds_no_result():
    watch = b.event_subprocess("watch", b.start("seen", b.condition("=count(all) > 0"), False))
    scenario, key = play(b.ad_hoc("tools", [b.task("a")], [watch], active='=["a"]', results="all", result="=1"))
    assert scenario.results[key] == {"all": [1]}


@pytest.mark.parametrize("common_format", [6, 7])
def test_many_sequential_calls_do_not_each_log_a_large_one(common_format):
    each = b.loop("=for i in 1..200 return i", "item", "votes", "=answer", sequential=True)
    child = b.process(b.start(), service_task("child"), process_id="called")
    scenario = Scenario(child, checks_each_command=False)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))
    scenario.do(scenario.engine.deploy, [("parent.bpmn", b.process(b.start(), b.call("call", "called", loop=each)))])
    scenario.start()
    for _ in range(200):
        scenario.complete("child", {"answer": "x" * 2000})
    assert len(msgspec.msgpack.encode(scenario.log)) < 200 * 2000 * 10


def collect_ad_hoc(count, common_format):
    active = f'=for i in 0..{count} return "vote"'
    tools = b.ad_hoc("tools", [service_task("vote")], active=active, results="votes", result="=answer")
    scenario = Scenario(b.process(b.start(), tools), checks_each_command=False)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))
    scenario.start()
    for _ in range(count):
        scenario.complete("vote", {"answer": "x" * 2000})
    scenario.check()
    return scenario


def test_the_log_of_an_ad_hoc_subprocess_grows_only_with_its_results():
    scenario = collect_ad_hoc(100, common_format=7)
    assert len(msgspec.msgpack.encode(scenario.log)) < 100 * 2000 * 4
    assert scenario.complete("vote")["votes"] == ["x" * 2000] * 100


def test_beside_an_earlier_release_an_ad_hoc_subprocess_writes_the_whole_list():
    scenario = collect_ad_hoc(3, common_format=6)
    assert scenario.engine.state.format < 7
    assert scenario.complete("vote")["votes"] == ["x" * 2000] * 3
