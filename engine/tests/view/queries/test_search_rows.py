"""What the official searches show of jobs, messages, variables and definitions, also after gaps and upgrades."""

import json
from random import Random

import pytest
from flowplane_engine.core.records import events as e
from flowplane_engine.view.history import retention
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables import search_tables
from flowplane_engine.view.history.tables.database import clear_tables
from flowplane_engine.view.history.tables.migrations import migrate
from tests.core.disturbances import disturb
from tests.core.random_models import ALL_RULES, CALLED, VARIABLES, RandomModel
from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    catch,
    end,
    error,
    event_gateway,
    event_subprocess,
    loop,
    message,
    process,
    service_task,
    start,
    user_task,
)
from tests.seeds import seeds
from tests.view.scenario import ViewScenario

PAY = process(
    start(),
    service_task("pay"),
    end(),
    [boundary("declined", "pay", error("NO")), end("sorry")],
    [boundary("asked", "pay", message("ask", "=1"), interrupting=False), end("told")],
)
LARGE = "x" * 70_000


def pick(items, *names):
    return [tuple(it[name] for name in names) for it in items]


@pytest.mark.parametrize("seed", seeds(12))
def test_every_job_and_subscription_of_a_random_process_is_found_once(seed):
    random = Random(seed)
    scenario = ViewScenario(CALLED, RandomModel(random, ALL_RULES).draw(random.randint(1, 3)))
    scenario.start(VARIABLES)
    for _ in range(20):
        if waits := scenario.engine.state.waits:
            disturb(scenario, random, random.choice(list(waits.values())))
    created = [it for it in scenario.log if isinstance(it, e.JobCreated) and "nativeUserTask" not in it.type]
    done = {
        it.key for it in scenario.log if isinstance(it, e.JobDenied) or (isinstance(it, e.WaitEnded) and not it.cause)
    }
    jobs = scenario.read("POST /jobs/search", sort=[{"field": "jobKey"}], page={"limit": 1000})["items"]

    assert [(int(it["jobKey"]), it["type"], not it["endTime"], it["state"] == "COMPLETED") for it in jobs] == [
        (it.key, it.type, it.key in waits, it.key in done) for it in created
    ]
    found = scenario.find("message-subscriptions", messageSubscriptionType="PROCESS_EVENT")
    assert [(int(it["messageSubscriptionKey"]), it["messageSubscriptionState"] == "CREATED") for it in found] == [
        (it.key, it.key in waits) for it in scenario.log if isinstance(it, e.MessageSubscribed)
    ]


def test_each_outcome_of_a_job_and_only_unusual_ones_take_a_row():
    scenario = ViewScenario(PAY)
    keys, engine = [scenario.start() for _ in range(6)], scenario.engine
    done, _, caught, uncaught, failed, _ = (it.key for it in scenario.take("pay", 6))
    scenario.do(engine.complete_job, done)
    scenario.do(engine.cancel_instance, keys[1])
    scenario.do(engine.throw_error, caught, "NO", "No money")
    scenario.do(engine.throw_error, uncaught, "ODD")
    scenario.do(engine.fail_job, failed, 2, message="Busy")

    assert pick(scenario.find("jobs"), "state", "retries", "errorCode") == [
        *[("COMPLETED", 3, None), ("CANCELED", 3, None), ("ERROR_THROWN", 3, "NO")],
        *[("ERROR_THROWN", 0, "ODD"), ("FAILED", 2, None), ("CREATED", 3, None)],
    ]
    assert scenario.database.execute("SELECT key FROM jobs").fetchall() == [(caught,), (uncaught,), (failed,)]
    assert pick(scenario.find("process-instances", hasRetriesLeft=True), "processInstanceKey") == [(str(keys[4]),)]
    assert len(scenario.find("process-instances", errorMessage={"$like": "*ODD*"}, hasIncident=True)) == 1
    assert not scenario.find("process-instances", elementId="start", elementInstanceState="ACTIVE")
    scenario.complete("pay")
    assert pick(scenario.find("jobs", jobKey=failed), "state", "errorMessage") == [("COMPLETED", "Busy")]


def test_the_jobs_of_listeners_say_what_they_are_for():
    scenario = ViewScenario(process(start(), user_task("sign", native=True, listeners={"completing": "check"})))
    scenario.start()
    scenario.do(scenario.engine.complete_user_task, scenario.all_jobs()[0].key)
    scenario.do(scenario.engine.fail_job, scenario.take("check")[0].key, 0)
    scenario.resolve()
    scenario.complete("check", is_denied=True, denied_reason="Too few.")

    found = scenario.find("jobs", kind="TASK_LISTENER", listenerEventType="COMPLETING", isDenied=True)
    assert pick(found, "state", "deniedReason") == [("COMPLETED", "Too few.")]
    assert pick(scenario.find("incidents"), "errorType", "state") == [("TASK_LISTENER_NO_RETRIES", "RESOLVED")]


def test_a_message_is_noted_at_each_kind_of_receiver():
    model = process(
        start("ordered", message("order")),
        event_gateway("wait"),
        catch("paid", message("pay", "=1")),
        end(),
        ["wait", catch("withdrawn", message("withdraw", "=1")), "end"],
        [event_subprocess("aside", start("asked", message("ask", "=1"), interrupting=False), end("told"))],
    )
    scenario = ViewScenario(model)
    keys = [str(scenario.publish(name, "1")) for name in ("order", "ask", "ask", "pay")]

    found, subscriptions = scenario.find("correlated-message-subscriptions"), scenario.find("message-subscriptions")
    assert pick(found, "messageKey", "elementId") == list(zip(keys, ("ordered", "asked", "asked", "paid"), strict=True))
    states = {"order": "CREATED", "ask": "CORRELATED", "pay": "CORRELATED", "withdraw": "DELETED"}
    assert dict(pick(subscriptions, "messageName", "messageSubscriptionState")) == states
    assert set(pick(found, "subscriptionKey")) < set(pick(subscriptions, "messageSubscriptionKey"))
    flows = scenario.read("GET /process-instances/{key}/sequence-flows", found[0]["processInstanceKey"])["items"]
    assert [it["elementId"] for it in flows] == ["ordered-to-wait", "asked-to-told", "wait-to-paid", "paid-to-end"]


def test_a_value_is_found_however_it_was_written():
    scenario = ViewScenario(PAY)
    scenario.start({"to": {"name": "Zoë", "at": [1, 2]}, "total": 12.0, "who": "Zoë*", "large": LARGE})
    cases = [
        ("to", '{"name":"Zoë", "at":[1,2]}', 1),
        ("total", "12", 1),
        ("total", '"12"', 0),
        ("total", {"$notIn": ["11", "12"]}, 0),
        ("who", {"$like": '"Z?ë\\*"'}, 1),
        ("large", json.dumps(LARGE), 1),
        ("large", json.dumps(LARGE + "x"), 0),
        ("missing", {"$neq": "1"}, 0),
        ("missing", {"$exists": False}, 1),
    ]
    for name, value, count in cases:
        assert len(scenario.find("process-instances", variables=[{"name": name, "value": value}])) == count, name
    assert scenario.find("variables", name="to")[0]["value"] == '{"name":"Zoë","at":[1,2]}'


@pytest.mark.parametrize("skipped_keys", [0, 5 << 40])
def test_a_variable_keeps_its_key_through_changes_and_a_rebuild(skipped_keys):
    scenario = ViewScenario(PAY)
    scenario.engine.state.last_key += skipped_keys
    key = scenario.start({"z": 1, "m": 2})
    before = pick(scenario.find("variables"), "variableKey", "name")
    scenario.set(key, a=3, z=4)
    clear_tables(scenario.database)
    scenario.projection = Projection(scenario.database)
    scenario.continue_from_snapshot()

    assert [scenario.read("GET /variables/{key}", it)["value"] for it, _ in before] == ["2", "4"]
    assert len(set(pick(scenario.find("variables"), "variableKey"))) == 3


def test_a_large_value_follows_its_variable_and_is_the_first_to_free_space():
    def read():
        return pick(
            scenario.read("POST /variables/search", query="truncateValues=false")["items"], "value", "isTruncated"
        )

    scenario = ViewScenario(PAY)
    key = scenario.start({"a": LARGE + "1", "b": LARGE})
    scenario.set(key, a=LARGE + "2", b=1)
    assert read() == [(f'"{LARGE}2"', False), ("1", False)]
    assert scenario.database.execute("SELECT name FROM large_values").fetchall() == [("a",)]
    list(retention.delete_large_values(scenario.database, 0, scenario.losses))
    assert read()[0] == (f'"{LARGE}'[:65536], True)


def test_all_rows_of_an_instance_are_deleted_with_it():
    def list_used():
        return {it for it in search_tables.TABLES if scenario.database.execute(f"SELECT 1 FROM {it}").fetchone()}

    scenario = ViewScenario(PAY)
    key = scenario.start({"a": LARGE}, tags=("gift",))
    scenario.publish("ask", "1")
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0)
    scenario.do(scenario.engine.cancel_instance, key)
    assert list_used() == set(search_tables.TABLES)
    retention.delete_instances(scenario.database, [(key,)])
    assert list_used() == {"definition_details", "step_details"}


@pytest.mark.parametrize("is_in_gap", [False, True])
def test_a_deleted_definition_is_found_only_by_its_state_or_its_history(is_in_gap):
    scenario = ViewScenario(PAY, process(start(), end()))
    key = scenario.start()
    scenario.is_following = not is_in_gap
    scenario.do(scenario.engine.delete_resource, scenario.engine.state.latest["process"].key)
    if is_in_gap:
        scenario.continue_from_snapshot()

    for conditions, version in (({}, 1), ({"isLatestVersion": True}, 1), ({"state": "DELETED"}, 2)):
        assert pick(scenario.find("process-definitions", **conditions), "version") == [(version,)]
    assert scenario.read("GET /process-instances/{key}", key)["processDefinitionVersion"] == 2


def test_the_rows_of_an_earlier_release_are_completed():
    tools = ad_hoc("tools", [service_task("each", loop=loop("=[1, 2]"))], active='=["each"]')
    scenario = ViewScenario(PAY, process(start(), tools, [start("told", message("go")), "tools"], process_id="other"))
    scenario.start()
    scenario.start(process_id="other")
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0, message="Down")
    resources = "process-instances", "element-instances", "incidents", "jobs", "message-subscriptions"
    before = list(map(scenario.find, resources))
    scenario.database.executescript("DELETE FROM migrations WHERE number = 5; UPDATE elements SET job = NULL")
    migrate(scenario.database)
    Projection(scenario.database)

    assert list(map(scenario.find, resources)) == before
    assert {"MULTI_INSTANCE_BODY", "AD_HOC_SUB_PROCESS_INNER_INSTANCE"} < {it["type"] for it in before[1]}
