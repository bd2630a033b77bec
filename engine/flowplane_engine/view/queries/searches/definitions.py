"""Process definitions."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import KEY, NUMBER, whether
from flowplane_engine.view.queries.searches.pages import get, read_query, search
from flowplane_engine.view.queries.searches.resource import TENANT, Searchable, choice, column, flag

IS_LATEST: Final = """d.key = (SELECT o.key FROM definitions o CROSS JOIN definition_details od ON od.key = o.key
    WHERE o.process_id = d.process_id AND od.deleted_at IS NULL ORDER BY o.version DESC LIMIT 1)"""
_IS_IN_USE: Final = "EXISTS (SELECT 1 FROM instances WHERE definition = d.key AND state = 'active')"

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
        "state": choice(
            {
                "ACTIVE": "dd.deleted_at IS NULL",
                "DRAINING": f"dd.deleted_at NOT NULL AND {_IS_IN_USE}",
                "DELETED": f"dd.deleted_at NOT NULL AND NOT {_IS_IN_USE}",
            }
        ),
        "tenantId": TENANT,
    },
    # False asks for all versions, not for the earlier ones.
    filters={"isLatestVersion": whether(IS_LATEST, otherwise="1")},
)

route = Router[ViewRequest](FIRST_SEARCHES, dialect=Dialect.REST, scopes=(Scope.READ_INSTANCES,), spread=Spread.REFUSED)


@route("POST", "/process-definitions/search", forwarding=SEARCH)
def search_definitions(request: ViewRequest) -> dict[str, Any]:
    """Return a page. Clients that know no `state` must not be offered a deleted definition."""
    has_state = (read_query(request).filter or {}).get("state")
    return search(DEFINITIONS, request, "1" if has_state else "dd.deleted_at IS NULL")


route.add("GET", "/process-definitions/{key}", partial(get, DEFINITIONS))
