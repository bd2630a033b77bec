"""Small cases in which two features meet. The generated models in `combined` cover the same rules at random."""

import pytest
from flowplane_engine.core.commands.modification import Modification
from flowplane_engine.core.engine import CommandRejected
from tests.core.scenario import Scenario
from tests.core.versions import deploy
from tests.languages.bpmn import build as b


def test_the_variables_of_an_uncaught_error_do_not_absorb_the_results_of_the_next_attempt():
    scenario = Scenario(b.process(b.start(), b.service_task("pay")))
    key = scenario.start({"status": "open"})
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.throw_error, job.key, "DECLINED", "", b'{"status":"declined"}')
    scenario.resolve()

    assert scenario.complete("pay", {"status": "paid"}) == {"status": "open"}
    assert scenario.results[key] == {"status": "paid"}


def start_with_event_subprocess(**options):
    first = b.start("news", b.signal("news"), interrupting=False)
    events = b.event_subprocess("events", first, b.service_task("read"), **options)
    scenario = Scenario(b.process(b.start(), b.service_task("work"), [events]))
    return scenario, scenario.start()


@pytest.mark.parametrize("listeners", [{}, {"start": "listen"}])
def test_a_local_variable_of_an_event_subprocess_receives_the_payload(listeners):
    scenario, key = start_with_event_subprocess(inputs={"text": "=null"}, listeners=listeners)
    for text in ("first", "second"):
        scenario.signal("news", {"text": text, "shared": 1})
        if listeners:
            scenario.complete("listen")

    assert [scenario.complete("read")["text"] for _ in range(2)] == ["first", "second"]
    assert scenario.variables(key) == {"shared": 1}


def test_difference_the_input_mappings_of_an_event_subprocess_can_read_the_payload():
    scenario, key = start_with_event_subprocess(inputs={"price": "=price * 2"})
    scenario.signal("news", {"price": 4})

    assert scenario.complete("read") == {"price": 8}
    assert scenario.variables(key) == {"price": 4}


@pytest.mark.parametrize("event", ["start", "end"])
def test_a_modification_does_not_double_a_subprocess_that_waits_for_a_listener(event):
    scope = b.subprocess("scope", b.start("in"), b.task("inner"), listeners={event: "listen"})
    scenario = Scenario(b.process(b.start(), scope))
    key = scenario.start()

    with pytest.raises(CommandRejected, match="'scope' waits for listeners"):
        scenario.activate(key, "inner")


@pytest.mark.parametrize("other_is_terminated", [False, True])
def test_the_listener_of_an_inclusive_join_does_not_delay_its_next_token(other_is_terminated):
    join = b.inclusive("join", listeners={"start": "listen"})
    other = ["fork", b.service_task("other"), "join"]
    scenario = Scenario(b.process(b.start(), b.parallel("fork"), b.task("quick"), join, b.end(), other))
    key = scenario.start()
    scenario.activate(key, "quick")
    if other_is_terminated:
        scenario.do(scenario.engine.modify_instance, key, Modification(terminations=["other"]))
    else:
        scenario.complete("other")

    assert scenario.jobs() == ["listen", "listen"]


def test_tokens_still_meet_at_a_join_that_an_operator_has_activated():
    join = b.parallel("join", listeners={"start": "listen"})
    scenario = Scenario(b.process(b.start(), b.parallel("fork"), join, ["fork", b.service_task("slow"), "join"]))
    scenario.activate(scenario.start(), "join")
    scenario.complete("slow")

    assert scenario.jobs() == ["listen", "listen"]


def test_a_running_handler_keeps_its_variables_when_a_migration_detaches_it():
    book = b.service_task("book", inputs={"order.id": "=0"})
    cancel = b.service_task("cancel", undoes=True, outputs={"order.cancelled": "=true"})
    path = [b.start(), book, b.end("regret", b.compensation()), [cancel]]
    scenario = Scenario(b.process(*path, [b.boundary("undo", "book", b.compensation(), undo="cancel")]))
    key = scenario.start({"order": {"id": 1}})
    scenario.complete("book")
    (version,) = deploy(scenario, b.process(*path))
    scenario.do(scenario.engine.migrate_instance, key, version.key, {})

    assert scenario.complete("cancel") == {"order": {"id": 1}}
    assert scenario.results[key] == {"order": {"id": 1, "cancelled": True}}


def test_difference_a_completed_subprocess_gets_the_handler_that_replaces_those_inside_it():
    def undo(activity):
        handler = b.service_task(f"undo-{activity}", undoes=True)
        return [handler], [b.boundary(f"{activity}-undone", activity, b.compensation(), undo=handler.id)]

    trip = b.subprocess("trip", b.start("in"), b.task("hotel"), *undo("hotel"))
    path = [b.start(), trip, b.service_task("pay"), b.end("regret", b.compensation())]
    scenario = Scenario(b.process(*path))
    key = scenario.start()
    (version,) = deploy(scenario, b.process(*path, *undo("trip")))
    scenario.do(scenario.engine.migrate_instance, key, version.key, {})

    scenario.work("pay", "undo-trip")
    assert not scenario.active()


def test_difference_the_output_of_an_item_passes_its_input_variable_of_the_same_name():
    task = b.task("count", loop=b.loop("=[1]"), inputs={"total": "=1"}, outputs={"total": "=total + 1"})
    scenario = Scenario(b.process(b.start(), task))

    assert scenario.results[scenario.start()] == {"total": 2}


def test_difference_an_interrupted_scope_catches_the_error_of_a_token_that_an_operator_has_added():
    events = b.event_subprocess("events", b.start("caught", b.error()), b.service_task("repair"))
    scenario = Scenario(b.process(b.start(), b.end("fail", b.error("BAD")), [events]))
    scenario.activate(scenario.start(), "fail")

    assert scenario.active() == ["events", "repair"]
    assert not scenario.incidents()
