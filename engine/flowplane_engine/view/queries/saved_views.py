"""Named filters of the console's lists. They may quote business data, so the cluster keeps them, and can erase them.

The views of tasks are each member's own. The team shares those of the other lists.
"""

import re
import sqlite3
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Annotated, Final, Literal, TypedDict
from urllib.parse import parse_qsl

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.view.queries.request import ViewRequest

MAX_OF_A_LIST: Final = 20
_MAX_PERSONAL: Final = 5000
_TEAM: Final = ""
SAVED_VIEW_TABLE: Final = """
CREATE TABLE IF NOT EXISTS saved_views (id INTEGER PRIMARY KEY AUTOINCREMENT, owner TEXT, page TEXT, name TEXT,
    query TEXT, saved_at INT, UNIQUE (owner, page, name))"""
_SAVE: Final = """
INSERT INTO saved_views VALUES (NULL, ?1, ?2, ?3, ?4, ?5)
ON CONFLICT (owner, page, name) DO UPDATE SET query = ?4, saved_at = ?5"""
# A cluster does not learn that a member has left, so the oldest views make room.
_TRIM: Final = f"""
DELETE FROM saved_views WHERE id IN (
    SELECT id FROM saved_views WHERE page = 'tasks' ORDER BY saved_at DESC, id DESC LIMIT -1 OFFSET {_MAX_PERSONAL})"""
# A business key may be quoted, an item of a list, the value of a condition, or one word of a search.
_SEPARATORS: Final = ('["“”]', "[,;]", "[=~<>]", r"[\s,;]")

route = Router[ViewRequest](Since("1.9.0", "keeps no saved views"), spread=Spread.FIRST_CELL)


class NewTaskView(Input, kw_only=True):
    """It replaces the view that has its name."""

    name: Annotated[
        str, msgspec.Meta(max_length=60), about("What the console calls the view. One with the same name is replaced.")
    ]
    query: Annotated[
        str,
        msgspec.Meta(max_length=4000),
        about("What follows the `?` in the list's address in the console.", blank=True),
    ] = ""


class NewSavedView(NewTaskView, kw_only=True):
    """It replaces the list's view that has its name."""

    page: Annotated[
        Literal["instances", "attention", "jobs", "timers", "subscriptions", "messages", "decision_results"],
        about("The console's list to which the view belongs."),
    ]


class SavedView(TypedDict):
    """A list's filter and order."""

    key: Annotated[str, about("Identifies the view in the route that deletes it.")]
    page: Annotated[str, about("The console's list to which the view belongs, such as `instances` or `tasks`.")]
    name: Annotated[str, about("What the console calls the view.")]
    query: Annotated[str, about("What follows the `?` in the list's address in the console.")]


class SavedViews(TypedDict):
    """Saved views, by their names."""

    items: Annotated[list[SavedView], about("The views, in the order of their names.")]


@route("GET", "saved-views", needs=Scope.READ_VARIABLES)
def list_saved_views(request: ViewRequest) -> SavedViews:
    """List the team's saved views."""
    return {"items": _list(request, _TEAM)}


@route("POST", "saved-views")
def save_view(request: ViewRequest, body: NewSavedView) -> SavedView:
    """Save a view of a list for the team."""
    return _save(request, _TEAM, body.page, body)


@route("DELETE", "saved-views/{view_key}", proxy_status=HTTPStatus.NO_CONTENT)
def delete_saved_view(request: ViewRequest) -> None:
    """Delete one of the team's saved views, if it exists."""
    _delete(request, _TEAM)


@route("GET", "task-views", scopes=(Scope.WORK_TASKS,))
def list_task_views(request: ViewRequest) -> SavedViews:
    """List your saved views of tasks."""
    return {"items": _list(request, _name_caller(request))}


@route("POST", "task-views", scopes=(Scope.WORK_TASKS,), audit_name=None)
def save_task_view(request: ViewRequest, body: NewTaskView) -> SavedView:
    """Save a view of tasks for yourself."""
    return _save(request, _name_caller(request), "tasks", body)


@route(
    "DELETE", "task-views/{view_key}", scopes=(Scope.WORK_TASKS,), audit_name=None, proxy_status=HTTPStatus.NO_CONTENT
)
def delete_task_view(request: ViewRequest) -> None:
    """Delete one of your saved views of tasks, if it exists."""
    _delete(request, _name_caller(request))


def erase_saved_views(database: sqlite3.Connection, is_erased: Callable[[str, int], bool]) -> Iterator[None]:
    """Delete the views that quote an erased business key, and yield after each view."""
    for key, name, query, saved_at in database.execute("SELECT id, name, query, saved_at FROM saved_views").fetchall():
        texts = {name, *(value for _, value in parse_qsl(query))}
        texts |= {part for text in texts for it in _SEPARATORS for part in re.split(it, text)}
        if any(is_erased(it, saved_at) for text in texts for it in {text, text.upper(), text.lower(), text.title()}):
            database.execute("DELETE FROM saved_views WHERE id = ?", (key,))
        yield


def _name_caller(request: ViewRequest) -> str:
    return f"actor:{request.actor_id}"


def _list(request: ViewRequest, owner: str) -> list[SavedView]:
    query = "SELECT id, page, name, query FROM saved_views WHERE owner = ? ORDER BY name COLLATE NOCASE, id"
    rows = request.database.execute(query, (owner,))
    return [{"key": str(key), "page": page, "name": name, "query": text} for key, page, name, text in rows]


def _save(request: ViewRequest, owner: str, page: str, body: NewTaskView) -> SavedView:
    if not (name := body.name.strip()):
        raise Refused("Enter a name for the view.")
    if sum(it["page"] == page and it["name"] != name for it in _list(request, owner)) >= MAX_OF_A_LIST:
        detail = f"A list can have {MAX_OF_A_LIST} saved views. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "RESOURCE_EXHAUSTED")
    request.database.execute(_SAVE, (owner, page, name, body.query, request.now))
    saved = next(it for it in _list(request, owner) if (it["page"], it["name"]) == (page, name))
    request.database.execute(_TRIM)
    return saved


def _delete(request: ViewRequest, owner: str) -> None:
    request.database.execute("DELETE FROM saved_views WHERE id = ? AND owner = ?", (request.key, owner))
