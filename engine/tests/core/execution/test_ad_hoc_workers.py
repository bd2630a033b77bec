"""Ad hoc subprocesses whose worker decides what runs."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.languages.bpmn.job_kinds import JobKind
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

CITY = '=fromAi(call.city, "Where", "string")'
MORE = "={n: [fromAi(value: call.days, schema: {minimum: -1.5, enum: [1]}, options: {required: false})]}"
TOOLS = [b.service_task("look", inputs={"city": CITY, "more": MORE})], [b.service_task("book")]
BOTH = [("look", b'{"call":{"city":"Oslo","days":1}}'), ("book", b"{}")]


def begin(*others, **options):
    tools = b.ad_hoc("tools", *TOOLS, *others, **{"worker": "agent", "results": "all", "result": "=answer", **options})
    scenario = Scenario(b.process(b.start(), tools))
    return scenario, scenario.start()


def test_the_worker_sees_the_tools_and_their_results():
    scenario, key = begin()
    assert scenario.all_jobs()[0].kind is JobKind.AD_HOC_SUB_PROCESS
    assert scenario.complete("agent", elements=BOTH)["adHocSubProcessElements"][0]["parameters"] == [
        {"name": "call.city", "description": "Where", "type": "string"},
        {"name": "call.days", "schema": {"minimum": -1.5, "enum": [1]}, "options": {"required": False}},
    ]
    seen = scenario.complete("look", {"answer": 1})
    assert (seen["city"], seen["more"]) == ("Oslo", {"n": [1]})
    (outdated,) = scenario.take("agent")
    scenario.complete("book", {"answer": 2})
    with pytest.raises(CommandRejected, match="No job"):
        scenario.do(scenario.engine.complete_job, outdated.key)
    assert scenario.complete("agent", {"all": []}, elements=BOTH[1:])["all"] == [1, 2]
    scenario.complete("book", {"answer": 3})
    scenario.complete("agent", {"reply": "done"}, is_fulfilled=True)
    assert scenario.results[key] == {"all": [3], "reply": "done"}


@pytest.mark.parametrize(
    ("result", "rest"),
    [
        ({"is_fulfilled": True}, ["book"]),
        ({"is_fulfilled": True, "cancels_remaining": True}, []),
        ({"elements": BOTH[:1], "cancels_remaining": True}, ["look", "agent"]),
        ({}, ["book", "agent"]),
    ],
)
def test_the_rest_is_awaited_or_cancelled(result, rest):
    scenario, key = begin()
    scenario.complete("agent", elements=BOTH)
    scenario.complete("look")
    scenario.complete("agent", **result)
    scenario.work(*rest)
    assert (key in scenario.results) == ("is_fulfilled" in result)


@pytest.mark.parametrize("interrupts", [False, True])
def test_an_event_subprocess_returns_to_the_worker_unless_it_interrupts(interrupts):
    scenario, key = begin(
        [b.event_subprocess("news", b.start("in", b.signal("s"), interrupts), b.service_task("read"))]
    )
    scenario.do(scenario.engine.fail_job, scenario.take("agent")[0].key, 0)
    scenario.signal("s")
    assert bool(scenario.incidents()) != interrupts
    scenario.work("read")
    assert not scenario.incidents()
    assert key in scenario.results if interrupts else scenario.jobs() == ["agent"]


def test_a_bad_result_or_migration_changes_nothing():
    scenario, key = begin()
    engine, (job,) = scenario.engine, scenario.all_jobs()
    (plain,) = engine.deploy([("new.bpmn", b.process(b.start(), b.ad_hoc("tools", *TOOLS)))])
    before = engine.snapshot()
    for text, variables, result in [
        ("not both", b"{}", JobResult(elements=BOTH, is_fulfilled=True)),
        ("Its elements: look, book", b"{}", JobResult(elements=[*BOTH, ("cook", b"{}")])),
        ("must be a list", b'{"all":1}', JobResult()),
    ]:
        with pytest.raises(CommandRejected, match=text):
            engine.complete_job(job.key, variables, result)
    with pytest.raises(CommandRejected, match="no counterpart"):
        engine.migrate_instance(key, plain.model.key, {})
    assert engine.snapshot() == before


def test_a_job_type_that_fails_is_an_incident():
    scenario, key = begin(worker="=kind")
    scenario.set(key, kind="agent")
    scenario.resolve()
    assert scenario.jobs() == ["agent"]
