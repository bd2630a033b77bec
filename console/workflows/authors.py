"""Names the people and programs that a cluster knows only by their ids, so that a name goes with its account."""

from __future__ import annotations

from collections.abc import Iterable

from console.workflows.page import Json, ViewPage
from tenants import selectors

_CLIENT = "a client of the cluster"


def name_actors(page: ViewPage, actor_ids: Iterable[str | None]) -> dict[str | None, str]:
    """Return a name for each id, to follow the word "by"."""
    names: dict[str | None, str] = {page.actor.principal_id: page.actor.label, None: _CLIENT}
    if others := {it for it in actor_ids if it and it not in names}:
        for actor_id in others:
            names[actor_id] = (
                f"{_CLIENT} ({actor_id})" if actor_id.startswith("fpc_") else "an unknown or former member"
            )
        names.update(selectors.actor_names(page.actor, others).items())
    return names


def add_authors(page: ViewPage, items: list[Json]) -> None:
    """Give each item that has a `changed_by` its `author`."""
    attributed = [it for it in items if "changed_by" in it]
    names = name_actors(page, (it["changed_by"] for it in attributed))
    for item in attributed:
        item["author"] = names[item["changed_by"]]
