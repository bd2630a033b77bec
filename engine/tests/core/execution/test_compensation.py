"""Compensation: what has completed is undone, the last activity first."""

from flowplane_engine.core.commands.modification import Modification
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    call,
    compensation,
    end,
    error,
    event_subprocess,
    loop,
    process,
    read_resource,
    service_task,
    start,
    subprocess,
    throw,
)


def undo(activity, **options):
    """Return the paths that give an activity a handler."""
    handler = service_task(f"undo-{activity}", undoes=True, **options)
    return [handler], [boundary(f"{activity}-undone", activity, compensation(), undo=handler.id)]


def booking(event, *more):
    path = [
        start(),
        service_task("hotel"),
        service_task("flight"),
        throw("regret", event),
        service_task("after"),
        end(),
    ]
    return process(*path, *undo("hotel"), *undo("flight"), *more)


def test_the_last_activity_is_undone_first():
    scenario = Scenario(booking(compensation()))
    scenario.start()
    for job in ("hotel", "flight", "undo-flight", "undo-hotel", "after"):
        assert scenario.jobs() == [job]
        scenario.complete(job)
    assert not scenario.active()


def test_one_activity_can_be_undone_alone():
    scenario = Scenario(booking(compensation("hotel")))
    scenario.start()
    for job in ("hotel", "flight", "undo-hotel", "after"):
        scenario.complete(job)
    assert not scenario.active()


def test_an_uncompleted_activity_is_not_compensated():
    scenario = Scenario(process(start(), throw("regret", compensation()), service_task("hotel"), end(), *undo("hotel")))
    scenario.start()
    assert scenario.jobs() == ["hotel"]


def test_a_handler_sees_the_variables_that_its_scope_had():
    trip = subprocess("trip", start("s1"), service_task("hotel"), end("e1"), *undo("hotel"), inputs={"price": "=9"})
    scenario = Scenario(process(start(), trip, end("regret", compensation())))
    scenario.start({"price": 1})
    scenario.complete("hotel", {"price": 8})
    assert scenario.complete("undo-hotel") == {"price": 8}
    assert not scenario.active()


def test_an_error_handler_can_compensate():
    repair = event_subprocess("repair", start("s2", error()), throw("regret", compensation()), end("e2"))
    scenario = Scenario(process(start(), service_task("hotel"), service_task("pay"), end(), [repair], *undo("hotel")))
    scenario.start()
    scenario.complete("hotel")
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.throw_error, job.key, "NO_MONEY")
    scenario.complete("undo-hotel")
    assert not scenario.active()


def test_each_item_of_a_loop_is_undone_with_its_own_variables():
    night = subprocess(
        "night", start("s1"), service_task("book"), end("e1"), *undo("book"), loop=loop("=[1,2]", item="day")
    )
    scenario = Scenario(process(start(), night, end("regret", compensation())))
    scenario.start()
    scenario.complete("book")
    scenario.complete("book")
    assert [scenario.complete("undo-book")["day"] for _ in range(2)] == [2, 1]


def test_a_handler_that_fails_is_an_incident_and_can_be_tried_again():
    scenario = Scenario(booking(compensation()))
    scenario.start()
    scenario.complete("hotel")
    scenario.complete("flight")
    (job,) = scenario.take("undo-flight")
    scenario.do(scenario.engine.fail_job, job.key, 0, 0, "no line")
    assert scenario.problems() == ["no line"]
    scenario.resolve()
    scenario.complete("undo-flight")
    assert scenario.jobs() == ["undo-hotel"]


def test_an_instance_can_be_cancelled_during_compensation():
    scenario = Scenario(booking(compensation()))
    key = scenario.start()
    scenario.complete("hotel")
    scenario.complete("flight")
    scenario.do(scenario.engine.cancel_instance, key)
    assert not scenario.active()
    assert not scenario.all_jobs()


def test_an_event_subprocess_undoes_its_own_activities_too():
    path = [start("s2", error()), service_task("taxi"), end("regret", compensation())]
    repair = event_subprocess("repair", *path, *undo("taxi"))
    scenario = Scenario(process(start(), service_task("hotel"), end("end", error("BAD")), [repair], *undo("hotel")))
    scenario.start()
    for job in ("hotel", "taxi", "undo-taxi", "undo-hotel"):
        scenario.complete(job)
    assert not scenario.active()


def test_skipping_one_handler_does_not_run_another_twice():
    scenario = Scenario(booking(compensation()))
    key = scenario.start()
    hotel = scenario.all_jobs()[0].owner.key
    scenario.complete("hotel")
    scenario.complete("flight")
    scenario.do(scenario.engine.modify_instance, key, Modification(terminations=[hotel]))
    assert scenario.jobs() == ["undo-flight"]


def test_a_handler_that_returns_what_it_received_changes_nothing():
    trip = subprocess("trip", start("s1"), service_task("hotel"), *undo("hotel"), inputs={"price": "=9"})
    scenario = Scenario(process(start(), trip, end("regret", compensation())))
    key = scenario.start({"price": 1})
    scenario.complete("hotel")
    scenario.complete("undo-hotel", {"price": 9})
    assert scenario.results[key] == {"price": 1}


def test_what_a_called_process_has_returned_hides_nothing_from_the_handler():
    path = call("hotel", "called", outputs={"room": "=1"}), service_task("pay"), end("regret", compensation())
    scenario = Scenario(process(start(), process_id="called"), process(start(), *path, *undo("hotel")))
    scenario.start({"status": "new"})
    scenario.complete("pay", {"status": "paid"})
    assert scenario.complete("undo-hotel") == {"status": "paid", "room": 1}


def test_a_second_handler_gets_a_warning():
    second = [service_task("refund", undoes=True)], [boundary("also", "hotel", compensation(), undo="refund")]
    (warning,) = read_resource(booking(compensation(), *second))[0].warnings
    assert "several compensation handlers, and 'undo-hotel' is ignored" in warning.message
