"""Cancelling, modifying and migrating instances."""

import pytest
from flowplane_engine.core.commands.modification import Activation, Modification, Move
from flowplane_engine.core.engine import CommandRejected, RejectionCode
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    call,
    catch,
    end,
    event_subprocess,
    loop,
    message,
    parallel,
    process,
    receive_task,
    service_task,
    signal,
    start,
    subprocess,
    timer,
)

SCOPE = subprocess("scope", start("s1"), service_task("b"), service_task("c"), end("e1"), inputs={"own": "=x"})
LATE = [boundary("late", "scope", timer("PT1M")), service_task("d"), end("e2")]
MODEL = process(start(), service_task("a"), SCOPE, end(), LATE)


def key_of(scenario, element_id):
    state = scenario.engine.state
    (key,) = [
        key
        for key, instance in state.instances.items()
        if instance.element.id == element_id and key not in state.processes
    ]
    return key


def deploy(scenario, *path):
    (deployed,) = scenario.do(scenario.engine.deploy, [("next.bpmn", process(*path))])
    return deployed.model.key


# Modification ---------------------------------------------------------------------------------------------------------


def test_a_token_moves_into_a_subprocess_which_begins_without_its_start_event():
    scenario = Scenario(MODEL)
    key = scenario.start({"x": 1})
    activation = Activation("c", [("", b'{"y":2}'), ("scope", b'{"z":3}')])
    scenario.do(scenario.engine.modify_instance, key, Modification([activation], [key_of(scenario, "a")]))
    assert scenario.active() == ["c", "scope"]
    assert scenario.variables(key) == {"x": 1, "y": 2}
    assert scenario.complete("c") == {"x": 1, "y": 2, "z": 3}
    assert key in scenario.results


def test_a_scope_that_is_entered_waits_for_its_events():
    scenario = Scenario(MODEL)
    key = scenario.start({"x": 1})
    scenario.do(scenario.engine.modify_instance, key, Modification([Activation("c")], [key_of(scenario, "a")]))
    scenario.wait(60)
    assert scenario.jobs() == ["d"]


def test_ending_the_last_element_ends_the_instance():
    scenario = Scenario(MODEL)
    key = scenario.start({"x": 1})
    scenario.complete("a")
    scenario.do(scenario.engine.modify_instance, key, Modification([], [key_of(scenario, "b")]))
    assert scenario.results == {key: None}


def test_a_joining_gateway_that_an_operator_enters_waits_for_nothing():
    join = parallel("join")
    scenario = Scenario(
        process(start(), parallel("fork"), service_task("a"), join, service_task("after"), end(), ["fork", "join"])
    )
    scenario.do(scenario.engine.create_instance, "process", start_at=["join"])
    assert scenario.jobs() == ["after"]


@pytest.mark.parametrize(
    "activation", [Activation("unknown"), Activation("c", [("a", b"{}")]), Activation("inside"), Activation("process")]
)
def test_an_invalid_activation_rejects_the_whole_modification(activation):
    repeated = subprocess("each", start("s2"), service_task("inside"), end("e3"), loop=loop("=[1]"))
    scenario = Scenario(process(start(), service_task("a"), SCOPE, repeated, end()))
    key = scenario.start()
    before = scenario.engine.snapshot()
    with pytest.raises(CommandRejected) as rejected:
        scenario.do(
            scenario.engine.modify_instance, key, Modification([Activation("a"), activation], [key_of(scenario, "a")])
        )
    assert rejected.value.code is RejectionCode.INVALID_ARGUMENT
    assert scenario.engine.snapshot() == before


EACH = subprocess(
    "each", start("s2"), service_task("pack"), service_task("send"), end("e3"), loop=loop("=[1, 2]", "it")
)


def modify(scenario, key, **changes):
    scenario.do(scenario.engine.modify_instance, key, Modification(**changes))


def test_a_move_by_element_id_keeps_each_token_in_its_own_scope():
    scenario = Scenario(process(start(), EACH, end()))
    key = scenario.start()

    modify(scenario, key, moves=[Move("pack", Activation("send", [("send", b'{"moved":true}')]))])

    assert scenario.jobs() == ["send", "send"]
    assert [(it["it"], it["moved"]) for it in (scenario.complete("send"), scenario.complete("send"))] == [
        (1, True),
        (2, True),
    ]
    assert scenario.results[key] is not None


def test_a_move_by_key_moves_one_token_and_may_leave_its_scopes():
    scenario = Scenario(process(start(), SCOPE, service_task("after"), end()))
    key = scenario.start({"x": 1})

    modify(scenario, key, moves=[Move(key_of(scenario, "b"), Activation("after"))])

    assert scenario.active() == ["after"]


def test_a_move_from_a_subprocess_to_an_element_in_it_begins_the_subprocess_again():
    scenario = Scenario(process(start(), SCOPE, end()))
    key = scenario.start({"x": 1})

    modify(scenario, key, moves=[Move("scope", Activation("c"))])

    assert scenario.active() == ["c", "scope"]


def test_an_ancestor_chooses_among_the_instances_of_a_scope():
    scenario = Scenario(process(start(), EACH, end()))
    key = scenario.start()
    second = scenario.all_jobs()[1].owner.parent

    modify(scenario, key, activations=[Activation("send", ancestor_key=second.key)])

    assert scenario.complete("send")["it"] == 2


def test_an_outer_ancestor_gets_a_second_instance_of_the_scope():
    scenario = Scenario(process(start(), SCOPE, end()))
    key = scenario.start({"x": 1})

    modify(scenario, key, activations=[Activation("c", ancestor_key=key)])

    assert scenario.active() == ["b", "c", "scope", "scope"]


def test_terminating_by_id_ends_every_instance_of_the_element():
    scenario = Scenario(process(start(), parallel("fork"), EACH, end(), ["fork", service_task("other"), "end"]))

    modify(scenario, scenario.start(), terminations=["pack"])

    assert scenario.active() == ["other"]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda _: {"moves": [Move("b", Activation("c"))] * 10_001}, "at most 10,000 tokens"),
        (lambda _: {"terminations": ["c"]}, "'c' is not active"),
        (lambda _: {"moves": [Move("unknown", Activation("c"))]}, "no element 'unknown'"),
        (lambda _: {"moves": [Move("b", Activation("send"))]}, "inside a multi-instance"),
        (lambda task: {"activations": [Activation("c", ancestor_key=task)]}, "'c' is not inside 'b'"),
        (lambda _: {"activations": [Activation("c", ancestor_key=7)]}, "No active element instance has the key 7"),
    ],
)
def test_an_impossible_move_changes_nothing(change, reason):
    scenario = Scenario(process(start(), SCOPE, EACH, end()))
    key = scenario.start({"x": 1})
    before = scenario.engine.snapshot()

    with pytest.raises(CommandRejected, match=reason):
        modify(scenario, key, **change(key_of(scenario, "b")))

    assert scenario.engine.snapshot() == before


def test_cancelling_a_called_instance_names_its_parent():
    called = process(start(), service_task("work"), end(), process_id="called")
    scenario = Scenario(called, process(start(), call("call", "called"), end()))
    key = scenario.start()
    with pytest.raises(CommandRejected, match=f"parent instance {key}"):
        scenario.do(scenario.engine.cancel_instance, key_of(scenario, "called"))


def test_an_instance_starts_at_the_given_elements():
    scenario = Scenario(MODEL)
    scenario.do(scenario.engine.create_instance, "process", b'{"x":1}', start_at=["a", "c"])
    assert scenario.jobs() == ["a", "c"]


# Migration ------------------------------------------------------------------------------------------------------------


def test_a_migrated_instance_keeps_its_job_and_follows_the_new_version():
    scenario = Scenario(process(start(), service_task("a"), end()))
    key = scenario.start()
    (job,) = scenario.take("a")
    target = deploy(scenario, start(), service_task("first", "a"), service_task("next"), end())
    with pytest.raises(CommandRejected, match="'a' has no counterpart"):
        scenario.do(scenario.engine.migrate_instance, key, target, {})
    scenario.do(scenario.engine.migrate_instance, key, target, {"a": "first"})
    scenario.do(scenario.engine.complete_job, job.key)
    assert scenario.jobs() == ["next"]


def test_a_migrated_timer_keeps_its_time_and_new_events_are_waited_for():
    scenario = Scenario(process(start(), service_task("a"), end(), [boundary("late", "a", timer("PT60S")), end("e1")]))
    key = scenario.start()
    scenario.wait(59)
    late = [boundary("late", "a", timer("PT60S")), service_task("b"), end("e1")]
    asked = [boundary("asked", "a", signal("ask"), interrupting=False), service_task("c"), end("e2")]
    target = deploy(scenario, start(), service_task("a"), end(), late, asked)
    scenario.do(scenario.engine.migrate_instance, key, target, {})
    scenario.signal("ask")
    scenario.wait(1)
    assert scenario.jobs() == ["b", "c"]


def test_a_timer_that_was_due_before_a_migration_is_not_due_again():
    late = [boundary("late", "a", timer("PT1M"), interrupting=False), service_task("b"), end("e1")]
    scenario = Scenario(process(start(), service_task("a"), end(), late))
    key = scenario.start()
    scenario.wait(60)
    target = deploy(scenario, start(), service_task("a"), service_task("next"), end(), late)
    scenario.do(scenario.engine.migrate_instance, key, target, {})
    scenario.wait(600)
    assert scenario.jobs() == ["a", "b"]


def test_a_migrated_instance_waits_with_the_key_that_it_had():
    scenario = Scenario(process(start(), receive_task("pay", message("paid", "=order")), end()))
    key = scenario.start({"order": "o-1"})
    scenario.do(scenario.engine.set_variables, key, b'{"order":null}')
    target = deploy(scenario, start(), receive_task("pay", message("paid", "=order")), service_task("next"), end())
    scenario.do(scenario.engine.migrate_instance, key, target, {})
    scenario.publish("paid", "o-1")
    assert scenario.jobs() == ["next"]


def test_an_unstarted_element_subscribes_once_after_a_migration():
    path = start(), receive_task("pay", message("paid", "=order")), service_task("next"), end()
    scenario = Scenario(process(*path))
    key = scenario.start()
    target = deploy(scenario, *path, [event_subprocess("new", start("s1", signal("ask")), end("e1"))])
    scenario.do(scenario.engine.migrate_instance, key, target, {})
    scenario.do(scenario.engine.set_variables, key, b'{"order":"o-1"}')
    scenario.resolve()
    assert len(scenario.engine.state.message_subscriptions["paid", "o-1"]) == 1


def test_an_interrupted_scope_stays_interrupted_after_a_migration():
    stop = event_subprocess("stop", start("s1", signal("stop")), service_task("clean"), end("e1"))
    ask = event_subprocess("ask", start("s2", signal("ask")), service_task("answer"), end("e2"))
    scenario = Scenario(process(start(), service_task("a"), end(), [stop]))
    key = scenario.start()
    scenario.signal("stop")
    target = deploy(scenario, start(), service_task("a"), end(), [stop], [ask])
    scenario.do(scenario.engine.migrate_instance, key, target, {})
    scenario.signal("stop")
    scenario.signal("ask")
    assert scenario.jobs() == ["clean"]


def test_tokens_at_a_joining_gateway_are_migrated_if_it_has_as_many_flows():
    def model(*more):
        return start(), parallel("fork"), service_task("a"), parallel("join"), end(), ["fork", "join"], *more

    scenario = Scenario(process(*model()))
    key = scenario.start()
    other = deploy(scenario, *model(["fork", service_task("b"), "join"]))
    with pytest.raises(CommandRejected, match="no token can reach"):
        scenario.do(scenario.engine.migrate_instance, key, other, {})
    same = deploy(scenario, *model([catch("unused", signal("x"))]))
    scenario.do(scenario.engine.migrate_instance, key, same, {})
    scenario.complete("a")
    assert key in scenario.results


def test_the_lock_of_a_correlation_key_moves_with_its_instance():
    scenario = Scenario(
        *(process(start("start", message(name)), service_task("pay"), process_id=name) for name in "ab")
    )
    target = scenario.engine.state.latest["b"].key
    for _ in range(2):
        scenario.publish("a", "o-1", ttl=60)
    scenario.do(scenario.engine.migrate_instance, scenario.all_jobs()[0].process_instance.key, target, {})
    assert [job.process.id for job in scenario.all_jobs()] == ["b", "a"]
    with pytest.raises(CommandRejected, match="same correlation key"):
        scenario.do(scenario.engine.migrate_instance, scenario.all_jobs()[1].process_instance.key, target, {})


def test_a_called_instance_can_be_repaired_but_not_ended():
    scenario = Scenario(
        process(start(), service_task("pay"), process_id="called"), process(start(), call("call", "called"))
    )
    key = scenario.start()
    (job,) = scenario.all_jobs()
    called = job.process_instance.key
    longer = process(start(), service_task("pay"), service_task("ship"), process_id="called")
    (deployed,) = scenario.do(scenario.engine.deploy, [("new.bpmn", longer)])
    scenario.do(scenario.engine.migrate_instance, called, deployed.model.key, {})
    for change in (([], [job.owner.key]), ([Activation("ship")], [called])):
        with pytest.raises(CommandRejected, match=f"parent instance {key}"):
            scenario.do(scenario.engine.modify_instance, called, Modification(*change))
    scenario.do(scenario.engine.modify_instance, called, Modification([Activation("ship")], [job.owner.key]))
    scenario.complete("ship")
    assert scenario.results == {key: {}}
