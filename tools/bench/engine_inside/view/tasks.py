"""Times a page of each task list with few and with many open tasks, all of which the engine has created."""

from __future__ import annotations

import json
import statistics
from contextlib import closing
from typing import TYPE_CHECKING

from flowplane_engine.core.engine import Engine
from flowplane_engine.core.tasks.task_access import name_digest
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import open_database
from flowplane_engine.view.history.tables.task_inboxes import Inbox

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.view.asking import ask
from tools.bench.engine_inside.view.large import open_view
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    import sqlite3
    from pathlib import Path

    from flowplane_engine.view.app import View

FEW = 500
MANY = sized(50_000, tiny=1000)
REPEATS = sized(11, tiny=1)
PAGE = 50
_START = 1_800_000_000_000
_MODEL = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="approval" isExecutable="true">
  <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="approve"/>
  <userTask id="approve"><extensionElements><zeebe:userTask/><zeebe:priorityDefinition priority="=priority"/>
    <zeebe:assignmentDefinition assignee="=assignee" candidateGroups="=groups"/><zeebe:taskSchedule dueDate="=due"/>
  </extensionElements></userTask>
</process></definitions>"""
_WORKER = frozenset({Scope.WORK_TASKS, name_digest("user", "ada"), *(name_digest("group", f"g{n}") for n in range(3))})
_CALLERS = {"a task worker": _WORKER, "a manager": _WORKER | {Scope.MANAGE_TASKS}}


def measure_tasks(_: list[str], folder: Path) -> list[Figure]:
    """Compare each list's time, for the caller and the order that grow most."""
    figures = []
    with closing(open_database(folder / "few.db")) as few, closing(open_database(folder / "many.db")) as many:
        views = [open_view(it, folder, _fill(it, count)) for it, count in ((few, FEW), (many, MANY))]
        for inbox in Inbox:
            cases = {
                f"{caller}, by {sort}": _time(views, f"tasks?list={inbox}&sort={sort}", scopes)
                for caller, scopes in _CALLERS.items()
                for sort in ("priority", "due", "newest")
            }
            worst, (before, after) = max(cases.items(), key=lambda it: it[1][1] / it[1][0])
            method = (
                f"{after:.1f} and {before:.1f} ms of the view's CPU for {PAGE} tasks, median of {REPEATS}; "
                f"the worst of {len(cases)} cases: {worst}"
            )
            figures.append(Figure(f"tasks `{inbox}`: {MANY:,} open against {FEW}", after / before, 2, "times", method))
    return figures


def _fill(database: sqlite3.Connection, count: int) -> int:
    """Leave this many tasks open, complete a fifth as many, and return the time."""
    engine, projection = Engine(), Projection(database)
    engine.deploy([("approval.bpmn", _MODEL)])
    for number in range(1, count * 6 // 5 + 1):
        engine.set_time(_START + number)
        variables = {
            "assignee": ("ada", "ada", "ben", None, None, None)[number % 6],
            "groups": [f"g{number % 7}", f"g{number % 11}"],
            "priority": number % 101,
            "due": f"2027-02-{number % 28 + 1:02}",
        }
        instance = engine.create_instance("approval", json.dumps(variables).encode())
        if number % 6 == 0:
            engine.complete_user_task(instance.children[0].waits[0].key)
        if number % (FEW * 6 // 5) == 0:
            projection.store_batches([StoredBatch(engine.state.now, engine.take_events())], number)
    return engine.state.now


def _time(views: list[View], target: str, scopes: frozenset[str]) -> list[float]:
    """Ask the views alternately, so that a change of the machine's speed affects both."""
    milliseconds: dict[View, list[float]] = {view: [] for view in views}
    for view in views * REPEATS:
        answer = ask(view, target, scopes)
        milliseconds[view].append(answer.cpu_ms)
        if len(answer.content["items"]) != PAGE:
            raise RuntimeError(f"{target} has no full page.")
    return [statistics.median(it) for it in milliseconds.values()]
