"""Compensation by the rules of Camunda 7.24.0. In the suite `servers`, it must pass these tests too."""

import pytest
from tests.core.camunda7.build import chain, compensate, line, node, parameters, repeat, subprocess, tag, undo_with
from tests.node.camunda7.client import typed, values


def work(name, element_id, *content):
    return node("serviceTask", element_id, *content, c_type="external", c_topic=name)


def list_waits(api, instance):
    return sorted(task["activityId"] for task in api.get("external-task", processInstanceId=instance))


def read(tasks, variable):
    return [task["variables"].get(variable, {}).get("value") for task in tasks]


def run(api, name, *elements, beside="", **variables):
    api.deploy(line(*elements, work(name, "after"), beside=beside, process_id=name))
    return api.start(name, variables=values(**variables))


@pytest.mark.parametrize("named", ["", "book"])
@pytest.mark.parametrize("is_sequential", [False, True])
@pytest.mark.parametrize("kind", ["task", "subProcess"])
def test_a_handler_runs_for_each_item(api, name, kind, is_sequential, named):
    start = node("startEvent", "inner") if kind == "subProcess" else ""
    book = node(kind, "book", repeat(is_sequential), start)

    run(api, name, book, compensate(named), beside=undo_with("book", work(name, "undo")), items=["a", "b", "c"])

    tasks = api.fetch(name)
    assert read(tasks, "nrOfInstances") == [3, 3, 3]
    assert read(tasks, "item") == ["c" if is_sequential else None] * 3


@pytest.mark.parametrize(("items", "expected"), [([], ["after"]), ([1, 2, 3], ["undo", "undo"])])
def test_only_completed_items_are_compensated(api, name, items, expected):
    book = node("task", "book", repeat(True, tag("completionCondition", "${nrOfCompletedInstances == 2}")))

    instance = run(api, name, book, compensate(), beside=undo_with("book", work(name, "undo")), items=items)

    assert list_waits(api, instance) == expected


def test_an_item_with_an_uncaught_error_is_not_compensated(api, name):
    book = work(name, "book", repeat(False))
    instance = run(api, name, book, compensate(), beside=undo_with("book", work(name, "undo")), items=[1, 2])
    first, second = api.fetch(name)

    api.report(first, "bpmnError", errorCode="E1")
    api.report(second, "complete")

    assert list_waits(api, instance) == ["undo"]


def test_handlers_wait_together_and_the_event_waits_for_all(api, name):
    handlers = undo_with("a", work(name, "undoA")) + undo_with("b", work(name, "undoB"))
    instance = run(api, name, node("task", "a"), node("task", "b"), compensate(), beside=handlers)
    seen = []

    for task in sorted(api.fetch(name), key=lambda task: task["activityId"]):
        api.report(task, "complete")
        seen.append(list_waits(api, instance))

    assert seen == [["undoB"], ["after"]]


@pytest.mark.parametrize(("named", "expected"), [("", ["undoBook", "undoTrip"]), ("trip", ["undoTrip"])])
def test_a_subprocess_with_a_handler_and_handlers_inside(api, name, named, expected):
    trip = subprocess("trip", node("task", "book"), beside=undo_with("book", work(name, "undoBook")))

    instance = run(api, name, trip, compensate(named), beside=undo_with("trip", work(name, "undoTrip")))

    assert list_waits(api, instance) == expected


def test_a_variable_of_a_completed_subprocess_stays_in_it(api, name):
    undo = undo_with("book", work(name, "undo"))
    trip = subprocess("trip", node("task", "book"), beside=undo, settings=[parameters({"seat": "inner"})])
    run(api, name, trip, compensate(), seat="outer")
    tasks = api.fetch(name)

    api.report(*tasks, "complete", variables=values(seat="changed", refund=5))

    tasks += api.fetch(name)
    assert read(tasks, "seat") == ["inner", "outer"]
    assert read(tasks, "refund") == [None, 5]


def test_a_handler_sees_the_variables_of_the_throwing_event_but_not_of_its_activity(api, name):
    book = node("task", "book", parameters({"seat": "7"}))

    run(api, name, book, compensate("", parameters({"why": "late"})), beside=undo_with("book", work(name, "undo")))

    tasks = api.fetch(name)
    assert read(tasks, "why") == ["late"]
    assert read(tasks, "seat") == [None]


def test_the_error_of_a_handler_is_caught_around_the_throwing_event(api, name):
    trip = subprocess("trip", node("task", "book"), compensate(), beside=undo_with("book", work(name, "undo")))
    caught = node("boundaryEvent", "caught", tag("errorEventDefinition"), attachedToRef="trip")
    instance = run(api, name, trip, beside=chain(caught, work(name, "repair")))

    api.report(*api.fetch(name), "bpmnError", errorCode="E1")

    assert list_waits(api, instance) == ["repair"]


def test_the_error_of_a_handler_starts_its_event_subprocess_again(api, name):
    path = chain(node("startEvent", "caught", tag("errorEventDefinition")), work(name, "decide"), compensate())
    beside = undo_with("book", work(name, "undo")) + node("subProcess", "failed", path, triggeredByEvent="true")
    instance = run(api, name, node("task", "book"), beside=beside)
    api.report(*api.fetch(name), "bpmnError", errorCode="E1")
    api.report(*api.fetch(name), "complete")

    api.report(*api.fetch(name), "bpmnError", errorCode="E1")

    assert list_waits(api, instance) == ["decide"]


@pytest.mark.parametrize("kind", ["task", "subProcess", "callActivity"])
def test_only_the_uncaught_error_of_a_task_differs_and_gets_a_warning(api, ours, name, kind):
    api.deploy(line(work(name, "refund"), process_id=f"{name}-undo"))
    handler = {
        "task": work(name, "undo"),
        "subProcess": subprocess("undo", work(name, "refund")),
        "callActivity": node("callActivity", "undo", calledElement=f"{name}-undo"),
    }[kind]
    steps = node("task", "book"), compensate(), work(name, "after")
    deployment = api.deploy(line(*steps, beside=undo_with("book", handler), process_id=name))
    instance = api.start(name)

    api.report(*api.fetch(name), "bpmnError", errorCode="E1")

    assert list_waits(api, instance) == ([] if kind == "task" and api is not ours else ["after"])
    assert [it["elementId"] for it in deployment.get("warnings", [])] == ["compensate"] * (
        kind == "task" and api is ours
    )


def test_the_history_shows_a_handler_the_same_variables(ours, name):
    book = node("task", "book", repeat(True))
    event = compensate("", parameters({"why": "late"}))
    instance = run(ours, name, book, event, beside=undo_with("book", node("userTask", "undo")), items=["a"])
    (task,) = ours.ids("task", processInstanceId=instance)

    found = ours.post(ours.url.replace("engine-rest", f"v2/user-tasks/{task}/variables/search"))

    assert {variable["name"] for variable in found["items"]} == set(ours.get(f"task/{task}/variables"))


def booking(name, beside=""):
    handlers = undo_with("a", work(name, "undoA")) + undo_with("b", work(name, "undoB"))
    steps = node("task", "a"), node("task", "b")
    return subprocess("trip", *steps, beside=handlers + beside, settings=[parameters({"seat": "7"})])


def fail(api, name, activity):
    tasks = {task["activityId"]: task for task in api.fetch(name)}
    api.report(tasks[activity], "bpmnError", errorCode="E1")
    return tasks


def catch_at_trip(name):
    return chain(
        node("boundaryEvent", "caught", tag("errorEventDefinition"), attachedToRef="trip"), work(name, "repair")
    )


@pytest.mark.parametrize(("second", "expected"), [({}, ["undoA", "undoB"]), ({"activityRef": "trip"}, ["after"])])
def test_the_name_of_a_subprocess_leaves_its_inner_handlers_for_later(api, name, second, expected):
    later = node("intermediateThrowEvent", "later", tag("compensateEventDefinition", **second))
    instance = run(api, name, booking(name), compensate("trip"), later, beside=undo_with("trip", work(name, "undo")))

    api.report(*api.fetch(name), "complete")

    assert list_waits(api, instance) == expected


@pytest.mark.parametrize("is_nested", [False, True])
@pytest.mark.parametrize(("failing", "expected"), [("undoA", ["repair", "undoTrip"]), ("undoTrip", ["undoA", "undoB"])])
def test_a_completed_subprocess_catches_only_for_its_inner_handlers(api, name, failing, expected, is_nested):
    trip = booking(name)
    beside = catch_at_trip(name) + undo_with("trip", work(name, "undoTrip"))
    if is_nested:
        trip = subprocess("outer", trip, beside=beside, settings=[parameters({"seat": "outer"})])
        beside = ""
    instance = run(api, name, trip, compensate(), beside=beside, seat="root")

    tasks = fail(api, name, failing)

    assert list_waits(api, instance) == expected
    assert set(read([tasks["undoTrip"], *api.fetch(name)], "seat")) == {"outer" if is_nested else "root"}


def repair_inside(name):
    path = chain(node("startEvent", "caught", tag("errorEventDefinition")), work(name, "repair"))
    return booking(name, node("subProcess", "failed", path, triggeredByEvent="true"))


def test_the_error_of_a_handler_starts_an_event_subprocess_of_a_completed_subprocess(api, name):
    instance = run(api, name, repair_inside(name), compensate())

    fail(api, name, "undoA")

    assert list_waits(api, instance) == ["repair"]
    assert read(api.fetch(name), "seat") == ["7"]


@pytest.mark.parametrize("is_inside", [False, True])
def test_the_instance_ends_after_a_caught_error(ours, name, is_inside):
    trip, beside = (repair_inside(name), "") if is_inside else (booking(name), catch_at_trip(name))
    instance = run(ours, name, trip, compensate(), beside=beside)
    fail(ours, name, "undoA")
    done = []

    while tasks := ours.fetch(name, limit=1):
        ours.report(*tasks, "complete")
        done.append(tasks[0]["activityId"])

    assert sorted(done) == ["after", "repair"]
    assert ours.get(f"history/process-instance/{instance}")["state"] == "COMPLETED"


def test_a_completed_subprocess_forgets_only_the_type_of_a_null(api, name):
    settings = [parameters({"seat": "1", "price": "1"})]
    trip = subprocess("trip", work(name, "book"), beside=undo_with("book", work(name, "undo")), settings=settings)
    run(api, name, trip, compensate())

    api.report(*api.fetch(name), "complete", variables={"seat": typed("Long", None), "price": typed("Long", 5)})

    assert api.fetch(name)[0]["variables"] == {"seat": typed("Null", None), "price": typed("Long", 5)}
