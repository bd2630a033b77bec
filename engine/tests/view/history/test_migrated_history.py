"""The history of migrated instances."""

from tests.core.migrating import compensating, forked, line
from tests.languages.bpmn import build as b
from tests.view.scenario import ViewScenario


def migrate(scenario, key, file, *plan):
    (deployed,) = scenario.do(scenario.engine.deploy, [("next.bpmn", file)])
    scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, *plan)


def test_a_completed_activity_keeps_its_end_and_shows_the_new_handler():
    scenario = ViewScenario(compensating("a", "old"))
    key = scenario.start()
    scenario.work("a")
    (before,) = scenario.find("element-instances", elementId="a")
    scenario.wait(60)
    migrate(scenario, key, compensating("z", "new"), {"a": "z"})

    (after,) = scenario.find("element-instances", elementId="z")
    assert (after["state"], after["endDate"]) == ("COMPLETED", before["endDate"])
    assert not scenario.database.execute("SELECT 1 FROM elements WHERE completed_at").fetchall()
    scenario.work("b")
    assert [it["elementId"] for it in scenario.find("jobs", state="CREATED")] == ["new"]


def test_a_converted_task_is_found_and_its_job_is_cancelled():
    scenario = ViewScenario(line(b.user_task("u")))
    migrate(scenario, scenario.start(), line(b.user_task("u", True, {"assignee": "ada"})), {})
    assert [it["assignee"] for it in scenario.find("user-tasks")] == ["ada"]
    assert [it["state"] for it in scenario.find("jobs")] == ["CANCELED"]


def test_a_renewed_job_follows_the_cancelled_one():
    scenario = ViewScenario(line("a"))
    migrate(scenario, scenario.start(), line(b.service_task("a", "new")), {}, ["a"])
    scenario.work("new")
    assert [(it["type"], it["state"]) for it in scenario.find("jobs")] == [("a", "CANCELED"), ("new", "COMPLETED")]


def test_the_taken_flow_stays_when_its_position_changes():
    scenario = ViewScenario(line("a"))
    key = scenario.start()
    migrate(scenario, key, b.process(b.task("other"), b.service_task("a"), [b.start(), "a"]), {})
    assert scenario.ask(f"instances/{key}")["taken_flows"] == ["start-to-a"]


def test_an_instance_shows_the_incident_of_a_join_that_its_migration_has_blocked():
    scenario = ViewScenario(line("a"))
    key = scenario.start()
    migrate(scenario, key, forked("a", "b"), {})
    assert [it["hasIncident"] for it in scenario.find("process-instances")] == [True]
    assert "no token can reach" in str(scenario.ask(f"instances/{key}"))
