"""A team searches and sorts by its columns, postpones tasks, and changes many at once."""

import asyncio
import json
import random
from decimal import Decimal

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.languages.bpmn.assignments import write_time
from flowplane_engine.node.gateway.own_protocol import WorkFor
from flowplane_engine.protocol.messages import Response
from flowplane_engine.view.node_client.client import NodeClient
from flowplane_engine.view.tasks.column_values import rank_value
from tests.view.cells.scenario import CellScenario
from tests.view.tasks.members import ADA, BEN, CY, listed, open_task, scopes_of, work
from tests.view.tasks.office import MODEL, Office


@pytest.fixture
def office():
    return Office()


@pytest.mark.parametrize(
    "words", ["MÜLLER", "Muller", "Mu\u0308ller", "prufen 0042", "prüfen 0042", "1847,37", "1847.37 marketing"]
)
@pytest.mark.parametrize("name", ["all", "done"])
def test_each_word_is_found_in_a_column_or_in_the_name(office, words, name):
    key = open_task(office, supplier="Müller 0042", amount=1847.37, centre="c7")
    other = open_task(office, supplier="Acme", amount=5, centre="c7")
    for task in (key, other) if name == "done" else ():
        work(office, task, ADA, "claim")
        work(office, task, ADA, "complete")
    assert listed(office, ADA, name, words=words, column=["supplier", "amount", "centre"]) == [key]


def test_neither_a_search_nor_an_order_reveals_what_the_form_hides(office):
    keys = [open_task(office, salary=it) for it in (900, 100)]
    assert listed(office, ADA, "all", words="900", column="salary") == []
    assert listed(office, ADA, "all", sort_column="salary", column="salary") == keys
    assert office.keys("tasks", sort_column="salary", column="salary") == keys[::-1]


def test_texts_are_sorted_as_people_do_and_empty_values_come_last(office):
    names = ["acme 9", "Acme 10", "Ärzte", "Zeta"]
    keys = {it: open_task(office, supplier=it) for it in (None, *reversed(names))}
    wanted = {"column": "supplier", "sort_column": "supplier"}
    assert listed(office, ADA, "all", **wanted) == [keys[it] for it in (*names, None)]
    assert listed(office, ADA, "all", order="desc", **wanted) == [keys[it] for it in (*reversed(names), None)]


def test_numbers_are_sorted_by_their_exact_values():
    chance = random.Random(1)
    texts = [f"{chance.randint(-999, 999)}e{chance.randint(-5, 5)}" for _ in range(500)]
    texts += ["0", "0.10", str(2**64 + 1), str(2**64), "-1e999"]
    assert sorted(texts, key=lambda it: rank_value({"value": it}, is_descending=False)) == sorted(texts, key=Decimal)


def test_a_list_that_is_too_long_to_compare_is_refused(office, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.tasks.lists.MAX_COMPARED_TASKS", 1)
    keys = [open_task(office), open_task(office)]
    assert office.request("tasks", column="amount", words="prüfen").title == "TOO_BROAD"
    assert office.keys("tasks", words="prüfen rechnung") == keys


def test_a_postponed_task_returns_as_new_work(office):
    def count():
        return office.ask("task-counter", scopes=scopes_of(ADA), postponed="no")["counter"]

    key, other = open_task(office), open_task(office)
    before = count()
    office.act(ADA, "PATCH", f"tasks/{key}", follow_up_at=write_time(office.now + 60_000))
    assert [listed(office, ADA, "all", postponed=it) for it in ("no", "yes", "")] == [[other], [key], [key, other]]
    assert count() == before
    office.wait(60)
    assert listed(office, ADA, "all", postponed="no") == [key, other]
    assert count() > before


def test_a_suspended_instances_task_counts_as_postponed(office):
    key, other = open_task(office), open_task(office)
    instance = int(office.ask(f"tasks/{key}", scopes=scopes_of(ADA))["instance_key"])

    office.do(office.engine.suspend_instance, instance)

    assert [listed(office, ADA, "all", postponed=it) for it in ("no", "yes")] == [[other], [key]]
    assert office.ask(f"tasks/{key}", scopes=scopes_of(ADA))["is_suspended"] is True


def test_a_handover_of_many_leaves_a_colleagues_task_alone(office):
    free, taken = open_task(office), open_task(office)
    work(office, taken, BEN, "claim")
    tasks = [{"key": it} for it in (free, taken, free)]

    response = office.act(ADA, "POST", "task-changes", tasks=tasks, assignee=CY.address, comment="Yours")

    result = json.loads(response.body)
    assert result["count"] == 1
    assert result["failures"] == [{"key": str(taken), "problem": f"This task is now assigned to {BEN.address}."}]
    assert listed(office, CY, "mine") == [free]
    assert [office.comments(free), office.comments(taken)] == [["Yours"], []]


def test_a_change_that_gets_no_answer_is_not_counted(office, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.tasks.bulk_changes._SECONDS", 0.01)
    office.view.node = NodeClient(lambda _: asyncio.Event().wait())
    result = office.ask("task-changes", method="POST", body={"tasks": [{"key": open_task(office)}], "assignee": None})
    assert result["count"] == 0
    assert "not confirmed" in result["failures"][0]["problem"]


@pytest.mark.parametrize("change", [{}, {"assignee": " "}, {"assignee": None, "follow_up_at": None}])
def test_an_unclear_change_of_many_is_refused(office, change):
    assert office.act(ADA, "POST", "task-changes", tasks=[{"key": open_task(office)}], **change).status == 400


class Branches(CellScenario):
    async def send_command(self, command):
        call = WorkFor.FromString(command.body)
        self.do(partition_of_key(call.key), "work_on_task", call.key, call.work)
        return Response(200, b"{}")


def test_each_cell_hands_over_and_comments_its_own_tasks(tmp_path):
    branches = Branches(tmp_path, MODEL)
    for partition in branches.ids:
        branches.start(partition)
    tasks = [{"key": it["key"]} for it in branches.several.ask("tasks")["items"]]

    result = branches.several.ask(
        "task-changes", method="POST", body={"tasks": tasks, "assignee": "cy", "comment": "Hi"}
    )

    assert result["count"] == 4
    assert result["failures"] == []
    assert [(it["assignee"], it["comment_count"]) for it in branches.several.ask("tasks")["items"]] == [("cy", 1)] * 4
