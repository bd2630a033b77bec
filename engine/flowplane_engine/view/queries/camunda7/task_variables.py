"""Adds their variables to open tasks, so that a task list gets its columns with one request."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.camunda7.variables import write_value
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.history.tables.shared_variables import variables_of
from flowplane_engine.view.queries.camunda7.listing import check_size, is_option_set
from flowplane_engine.view.queries.camunda7.variables import STORED_TYPE
from flowplane_engine.view.queries.scopes import name_scopes
from flowplane_engine.view.queries.searches.variables import VARIABLES

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.request import ViewRequest

_VISIBLE: Final = "withTaskVariablesInReturn"
_LOCAL: Final = "withTaskLocalVariablesInReturn"
VARIABLE_OPTIONS: Final = (_VISIBLE, _LOCAL)
_IN_SCOPE: Final = f"""
SELECT v.name, {VARIABLES.members["value"].sql}, {VARIABLES.members["isTruncated"].sql}, {STORED_TYPE}
FROM {variables_of("?1")} v WHERE v.scope = ?2"""


def add_variables(request: ViewRequest, tasks: list[Json]) -> None:
    """Give each task the variables that the request asks for, if it does. Raises `Refused`."""
    wants_visible = is_option_set(request, _VISIBLE)
    wants_local = is_option_set(request, _LOCAL)
    if not wants_visible and not wants_local:
        return
    size = 0
    for task in tasks:
        element = int(task["executionId"])
        scopes = list(name_scopes(request.database, element)) if wants_visible else [element]
        stored = _read_scopes(request.database, int(task["processInstanceId"]), scopes)
        size += sum(len(name) + len(value) for name, (value, _) in stored.items())
        check_size(size)
        task["variables"] = {name: write_value(*variable, deserializes=True) for name, variable in stored.items()}


def _read_scopes(database: sqlite3.Connection, instance: int, scopes: list[int]) -> dict[str, tuple[bytes, str | None]]:
    """Return the JSON and the type of each variable. An earlier scope hides the variables of later ones."""
    stored: dict[str, tuple[bytes, str | None]] = {}
    for scope in scopes:
        for name, value, is_cut, type_name in database.execute(_IN_SCOPE, (instance, scope)):
            if name in stored:
                continue
            if is_cut:
                problem = f"The history has only the start of the variable {name[:100]!r} in the instance {instance}."
                raise Refused(f"{problem} Read it at /task/{{id}}/variables.")
            stored[name] = value.encode(), type_name
    return stored
