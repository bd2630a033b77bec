"""An instance's steps with what they saw and wrote, and that nothing unknown is shown as a fact."""

import json
from random import Random

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.records import events as e
from flowplane_engine.core.variables.values import visible_json
from flowplane_engine.view.actions.erasure.removal import remove_instances
from flowplane_engine.view.history import retention, variable_writes
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.queries.interventions import delete_orphans, record_repaired
from tests.core.disturbances import disturb
from tests.core.random_models import ALL_RULES, CALLED, VARIABLES, RandomModel
from tests.languages.bpmn.build import boundary, end, error, loop, message, process, script_task, service_task, start
from tests.seeds import seeds
from tests.view.scenario import ViewScenario

ORDER = process(start(), service_task("pay", inputs={"sum": "=amount * 2"}), service_task("ship"), end())
READER = frozenset({"workflows:read"})


def step(scenario, key, element_id):
    return scenario.ask(f"instances/{key}/step", element_id=element_id)


def values(shown, part="inputs"):
    return {it["name"]: json.loads(it["value"] or '"?"') for it in shown["variables"][part]}


def first(scenario, key):
    found = scenario.ask(f"instances/{key}/first-variables")
    return json.loads(found["document"]), found["is_complete"]


def test_only_a_writer_sees_a_webhooks_path():
    hook = '<zeebe:properties><zeebe:property name="inbound.context" value="hidden-path"/></zeebe:properties>'
    scenario = ViewScenario(process(start(extensions=hook), end()))
    path, support = f"instances/{scenario.start()}/step", READER | {"variables:read"}
    assert scenario.ask(path, scopes=support, number=1)["settings"] == []
    assert b"hidden-path" in scenario.request(path, support | {"workflows:write"}, number=1).body


def test_a_step_has_its_input_output_and_changes_from_outside():
    scenario = ViewScenario(ORDER)
    key = scenario.start(given := {"amount": 5, "note": "a" * 300})
    scenario.set(key, amount=6)
    scenario.complete("pay", {"amount": 7, "note": "b" * 300, "paid": True})
    scenario.set(key, amount=8)
    pay, ship = step(scenario, key, "pay"), step(scenario, key, "ship")

    assert values(pay) == given | {"sum": 10}
    assert values(pay, "outputs") == values(ship) == {"amount": 7, "note": "b" * 300, "paid": True}
    assert [it["before"] and it["before"]["value"][:2] for it in pay["variables"]["outputs"]] == ["6", '"a', None]
    assert [values(it, "client_changes") for it in (pay, ship)] == [{"amount": 6}, {"amount": 8}]
    assert {it["name"]: it["value"] for it in pay["settings"]} == {"Job type": "pay", "Input sum": "=amount * 2"}
    assert first(scenario, key) == (given, True)
    assert b"amount" not in scenario.request(f"instances/{key}/step", READER, number=2).body
    assert scenario.request(f"instances/{key}/first-variables", READER).status == 403
    for wrong in ({"number": 0}, {"number": 4}, {"element_key": scenario.start() + 1}):
        assert scenario.request(f"instances/{key}/step", **wrong).status == 404


def test_parallel_steps_keep_their_own_output():
    scenario = ViewScenario(process(start(), script_task("add", "=n", "last", loop=loop("=[1, 2, 3]", "n")), end()))
    key = scenario.start()
    for n in (1, 2, 3):
        shown = scenario.ask(f"instances/{key}/step", number=n + 2)
        assert (values(shown)["n"], values(shown, "outputs")) == (n, {"last": n})
    assert first(scenario, key) == ({}, True)


@pytest.mark.parametrize("seed", seeds(6))
def test_each_step_shows_what_the_engine_held_when_it_began(seed):
    random = Random(seed)
    scenario = ViewScenario(CALLED, RandomModel(random, ALL_RULES).draw(2))
    key, replay = scenario.start(VARIABLES), Engine()
    for number in range(15):
        if key in scenario.engine.state.instances:
            scenario.set(key, round=number)
        if waits := list(scenario.engine.state.waits.values()):
            disturb(scenario, random, random.choice(waits))
    listed = scenario.keys(f"instances/{key}/timeline")
    for event in scenario.log:
        replay.apply_all([event])
        if type(event) is e.ElementEntered and event.key in listed:
            shown, state = scenario.ask(f"instances/{key}/step", element_key=event.key), replay.state
            held = json.loads(visible_json(state.instances[event.key]))
            local = {it["name"] for it in shown["variables"]["inputs"] if it["is_local"]}
            assert values(shown) == held | {name: values(shown)[name] for name in local}
            own = [it for it in state.instances.values() if it.key in listed and not it.is_compensating]
            assert {name for name, it in shown["elements"].items() if it["open_count"]} <= {it.element.id for it in own}
            assert shown["elements"].keys() >= {it.element.id for it in own}


def test_attempts_have_their_outcomes_and_are_bounded():
    scenario = ViewScenario(process(start(), service_task("pay"), end(), [boundary("no", "pay", error("NO"))]))
    key, engine = scenario.start(), scenario.engine
    (job,) = scenario.take("pay")
    scenario.wait(61)
    for number in range(25):
        scenario.take("pay")
        assert step(scenario, key, "pay")["job_attempts"][-1]["outcome"] == "running"
        scenario.do(engine.fail_job, job.key, 3, message=f"declined {number}")
    scenario.take("pay")
    scenario.do(engine.throw_error, job.key, "NO")
    shown = step(scenario, key, "pay")
    attempts = [(it["number"], it["outcome"], it["message"]) for it in shown["job_attempts"]]
    assert attempts[:2] == [(1, "released", None), (7, "failed", "declined 5")]
    assert (attempts[-1], shown["unknown_attempt_count"]) == ((27, "error", "NO"), 5)


@pytest.mark.parametrize("gap", ["snapshot", "earlier release"])
def test_a_value_that_may_have_changed_unseen_is_unknown(gap):
    scenario = ViewScenario(ORDER)
    key = scenario.start({"amount": 5, "id": 1})
    scenario.wait(1)
    scenario.is_following = gap != "snapshot"
    scenario.set(key, amount=6)
    if gap == "snapshot":
        scenario.continue_from_snapshot()
    else:
        scenario.database.executescript(
            "DELETE FROM variable_writes WHERE source = -2; UPDATE write_positions SET position = 1"
        )
        scenario.projection = Projection(scenario.database)
    scenario.wait(1)
    scenario.complete("pay", {"paid": True})
    scenario.complete("ship", {"amount": 7})

    assert not step(scenario, key, "pay")["variables"]["is_complete"]
    assert values(ship := step(scenario, key, "ship")) == {"amount": "?", "id": 1, "paid": True}
    assert ship["variables"]["outputs"][0]["before"]["value"] is None
    assert step(scenario, scenario.start({"amount": 1}), "pay")["variables"]["is_complete"]


def test_earlier_values_are_bounded_but_the_first_ones_stay(monkeypatch):
    monkeypatch.setattr(variable_writes, "MAX_BYTES", 1000)
    monkeypatch.setattr(variable_writes, "_SAMPLE_BYTES", 200)
    scenario = ViewScenario(process(start(event=message("go")), service_task("pay"), service_task("ship")))
    scenario.publish("go", variables=(given := {"note": "a" * 300, "file": "f" * 70_000}))
    (key,) = scenario.keys()
    scenario.wait(1)
    scenario.complete("pay", {"note": "b" * 300})
    for number in range(40):
        scenario.set(key, note=f"{number:300}")

    assert count_rows(scenario, "variable_writes") < 20
    assert count_rows(scenario, "earlier_values") == 21
    inputs = {it["name"]: it for it in step(scenario, key, "ship")["variables"]["inputs"]}
    assert (inputs["note"]["value"], inputs["file"]["is_cut_off"]) == (None, True)
    assert first(scenario, key) == (given, True)
    list(retention.delete_large_values(scenario.database, 0, scenario.losses))
    assert first(scenario, key) == ({}, False)


def count_rows(scenario, table):
    return scenario.database.execute(f"SELECT count(*) FROM {table} WHERE instance").fetchone()[0]


@pytest.mark.parametrize("is_erased", [True, False])
def test_the_past_goes_with_its_instance(is_erased):
    scenario = ViewScenario(ORDER)
    key, database = scenario.start({"amount": 1, "note": "a" * 300}), scenario.database
    scenario.set(key, note="")
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 1)
    cancel = {"action": {"type": "cancel"}, "instances": [key]}
    repair = scenario.ask("repairs", scopes={"workflows:write", "actor:7"}, method="POST", body=cancel)["id"]
    record_repaired(database, repair, key, [], scenario.now)
    scenario.do(scenario.engine.cancel_instance, key)
    assert [(it["kind"], it["actor_id"]) for it in step(scenario, key, "pay")["interventions"]] == [("cancel", "7")]
    assert step(scenario, key, "start")["interventions"] == []
    tables = ("variable_writes", "earlier_values", "attempts", "interventions")
    assert all(count_rows(scenario, it) for it in tables)
    if is_erased:
        remove_instances(database, None, [key])
    else:
        list(retention.delete_old(database, 2 * scenario.now))
        delete_orphans(database, 2 * scenario.now, scenario.view.follower.progress.cells)
    assert not any(count_rows(scenario, it) for it in tables)
