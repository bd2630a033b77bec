"""Members search and filter their tasks, choose columns, and have a counter of new work."""

import pytest
from flowplane_engine.languages.bpmn.assignments import write_time
from flowplane_engine.protocol.key_variables import KeyVariable
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.settings.replication.part import Origin
from flowplane_engine.view.settings.replication.rows import Rows
from flowplane_engine.view.startup import REPLICATED_TABLES
from tests.languages.bpmn.build import end, process, start, user_task
from tests.view.scenario import ViewScenario
from tests.view.tasks.members import ADA, ASSIGNMENT, BEN, CY, listed, open_task, scopes_of, work

MODEL = process(start(), user_task("approve", native=True, assignment=ASSIGNMENT), end())


@pytest.fixture
def office(tmp_path):
    return ViewScenario(MODEL, settings=ViewSettings(str(tmp_path)))


def ask(office, caller, path, **parameters):
    return office.ask(path, scopes=scopes_of(caller) | {f"actor:{caller.address}"}, **parameters)


def choose(office, caller, *columns):
    office.wait(1)
    ask(office, caller, "task-columns", method="POST", body={"columns": columns})


def test_a_search_finds_a_part_of_a_key_a_name_or_an_assignee_among_the_callers_tasks(office):
    first = open_task(office, groups=["sales", "büro"], order={"id": "Ü-1517"})
    second = open_task(office, owner=ADA.address, order={"id": 1518})
    open_task(office, owner=CY.address, order={"id": "Ü-1517"})
    (process_id,) = (it["process_id"] for it in office.ask("task-options")["processes"])
    office.view.key_variables.put(KeyVariable(process_id, "order.id"))
    expected = {" ü-1517": [first], "151": [first, second], "ADA@": [second], "approve": [first, second], "%": []}
    assert {text: listed(office, ADA, "all", search=text) for text in expected} == expected
    assert ask(office, ADA, "tasks", search="151", limit=1)["total"] == 2
    assert listed(office, ADA, "all", process=process_id, element="approve") == [first, second]
    assert listed(office, ADA, "all", process="other") == []


def test_a_task_without_a_due_date_is_in_no_range(office):
    early, late, _ = (open_task(office, owner=ADA.address) for _ in range(3))
    work(office, early, ADA, "change", dueDate="2030-01-01")
    work(office, late, ADA, "change", dueDate="2030-01-02")
    assert listed(office, ADA, "mine", due_before="2030-01-02T00:00:00Z") == [early]
    assert listed(office, ADA, "mine", due_after="2030-01-02T00:00:00Z") == [late]


def test_columns_keep_all_digits_also_after_the_task_has_ended(office):
    key = open_task(office, owner=ADA.address, order={"total": 2**63 + 1})

    def read(name):
        (task,) = ask(office, ADA, "tasks", list=name, column=["order.total", "absent"])["items"]
        return [it["value"] for it in task["columns"]]

    assert read("mine") == [str(2**63 + 1), None]
    work(office, key, ADA, "complete")
    assert read("done") == [str(2**63 + 1), None]
    assert "order.total" in ask(office, ADA, "task-options")["variable_names"]
    assert ask(office, CY, "task-options")["variable_names"] == []
    assert office.request("tasks", column="a..b").status == 400


def test_each_member_keeps_their_columns_and_the_oldest_choice_makes_room(office, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.tasks.options.MAX_MEMBERS", 2)
    choose(office, ADA, "a")
    choose(office, BEN, "b", "= b")
    choose(office, CY, "c")
    office.view.reload()
    assert [ask(office, it, "task-options")["columns"] for it in (ADA, BEN, CY)] == [[], ["b"], ["c"]]
    choose(office, BEN)
    assert list(office.view.task_columns) == [CY.address]


def test_the_counter_rises_only_when_a_task_arrives_or_becomes_overdue(office):
    def count():
        return ask(office, ADA, "task-counter")["counter"]

    older = open_task(office, owner=CY.address)
    assert count() == 0
    key = open_task(office, groups=["sales"])
    offered = count()
    work(office, key, ADA, "claim")
    work(office, key, ADA, "change", dueDate=write_time(office.now + 60_000))
    assert count() == offered > 0
    office.wait(61)
    overdue = count()
    work(office, key, ADA, "complete")
    work(office, older, CY, "change", assignee=ADA.address)
    assert count() > overdue > offered
    work(office, older, ADA, "complete")
    assert count() == 0


def test_the_counter_stays_the_same_in_another_view_and_during_a_rebuild(office):
    successor = ViewScenario(MODEL)
    for scenario in (office, successor):
        open_task(scenario, owner=ADA.address)
    counter = ask(office, ADA, "task-counter")["counter"]
    for table in REPLICATED_TABLES:
        source = Rows(office.database, table)
        for entry_id in source.list_ids():
            Rows(successor.database, table).write(entry_id, source.read(entry_id), Origin.REPLICA)
    successor.wait(60)
    assert ask(successor, ADA, "task-counter")["counter"] == counter > 0
    successor.view.follower.rebuild()
    successor.database.execute("DELETE FROM task_inboxes")
    assert ask(successor, ADA, "task-counter")["counter"] == counter
