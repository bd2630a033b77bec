"""Process definitions."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import KEY, NUMBER, whether
from flowplane_engine.view.queries.searches.pages import get, read_query, search
from flowplane_engine.view.queries.searches.resource import TENANT, ResultMember, Searchable, choice, column, flag

IS_LATEST: Final = """d.key = (SELECT o.key FROM definitions o CROSS JOIN definition_details od ON od.key = o.key
    WHERE o.process_id = d.process_id AND od.deleted_at IS NULL ORDER BY o.version DESC LIMIT 1)"""
_DELETED: Final = "SELECT key FROM definition_details WHERE deleted_at NOT NULL"
_IS_IN_USE: Final = "EXISTS (SELECT 1 FROM instances WHERE definition = d.key AND state = 'active')"


def _describe_state(is_in_use: str) -> ResultMember:
    return choice(
        {
            "ACTIVE": "dd.deleted_at IS NULL",
            "DRAINING": f"dd.deleted_at NOT NULL AND ({is_in_use})",
            "DELETED": f"dd.deleted_at NOT NULL AND NOT ({is_in_use})",
        }
    )


DEFINITIONS: Final = Searchable(
    "process definition",
    ("definitions d JOIN definition_details dd ON dd.key = d.key",),
    ("d.key",),
    {
        "processDefinitionKey": column("d.key", KEY),
        "processDefinitionId": column("d.process_id", is_required=True),
        "name": column("dd.name"),
        "resourceName": column("dd.resource_name"),
        "version": column("d.version", NUMBER, is_required=True),
        "versionTag": column("dd.version_tag"),
        "hasStartForm": flag("dd.has_start_form"),
        "state": _describe_state(_IS_IN_USE),
        "tenantId": TENANT,
    },
    # False asks for all versions, not for the earlier ones.
    filters={"isLatestVersion": whether(IS_LATEST, otherwise="1")},
)

# Only the first cell has the versions that were deleted before the others were added.
route = Router[ViewRequest](
    FIRST_SEARCHES, dialect=Dialect.REST, scopes=(Scope.READ_INSTANCES,), spread=Spread.FIRST_CELL
)


@route("POST", "/process-definitions/search", forwarding=SEARCH)
async def search_definitions(request: ViewRequest) -> object:
    """Return a page. Clients that know no `state` must not be offered a deleted definition."""
    if (read_query(request).filter or {}).get("state"):
        return search(await _with_use_in_other_cells(request), request)
    return search(DEFINITIONS, request, "dd.deleted_at IS NULL")


@route("GET", "/process-definitions/{key}")
async def _get(request: ViewRequest) -> dict[str, Any]:
    definition = get(DEFINITIONS, request)
    if definition["state"] == "DELETED":
        return get(await _with_use_in_other_cells(request), request)
    return definition


async def _with_use_in_other_cells(request: ViewRequest) -> Searchable:
    """An instance may start while its version is deleted, and its cell alone knows whether it still runs."""
    others = request.view.cells.others
    deleted = [key for (key,) in request.database.execute(_DELETED)] if others else []
    if not deleted:
        return DEFINITIONS
    found = await _list_used.run_in_each(request, dict.fromkeys(others, deleted))
    used = ", ".join(str(key) for keys in found.values() for key in keys)
    state = _describe_state(f"{_IS_IN_USE} OR d.key IN ({used})")
    return replace(DEFINITIONS, members={**DEFINITIONS.members, "state": state})


@CellRoute(route, "/used-definitions")
def _list_used(request: ViewRequest, keys: list[int]) -> list[int]:
    query = f"SELECT d.key FROM (SELECT value AS key FROM json_each(?)) d WHERE {_IS_IN_USE}"
    return [key for (key,) in request.database.execute(query, (str(keys),))]
