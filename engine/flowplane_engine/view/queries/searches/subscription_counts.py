"""Counts each definition's open message subscriptions. A connector runtime learns from it which versions still wait."""

from __future__ import annotations

from typing import Any, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Forwarding, Router, Since
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.searches.pages import WRONG_CURSOR, PageOption, read_cursor, read_page, write_page
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.queries.merges import combine_lists
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import Bindings
from flowplane_engine.view.queries.searches.pages import read_query
from flowplane_engine.view.queries.searches.resource import TENANT
from flowplane_engine.view.queries.searches.subscriptions import SUBSCRIPTIONS

_KEY: Final = "processDefinitionKey"
# The first source has the subscriptions for which instances wait.
_COUNTS: Final = f"""
SELECT CAST(s.definition AS TEXT) AS {_KEY}, s.process_id AS processDefinitionId, {TENANT.sql} AS tenantId,
    count(*) AS activeSubscriptions, count(DISTINCT found.instance) AS processInstancesWithActiveSubscriptions
FROM (SELECT x.step, x.instance FROM {SUBSCRIPTIONS.sources[0]} WHERE {{}}) found
CROSS JOIN steps s ON s.id = found.step GROUP BY s.definition"""

route = Router[ViewRequest](Since("1.9.0"), dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,))


def _make_page(request: ViewRequest, parts: list[dict[str, Any]]) -> dict[str, Any]:
    sums = dict.fromkeys(("activeSubscriptions", "processInstancesWithActiveSubscriptions"), sum)
    rows = sorted(combine_lists((part["items"] for part in parts), _KEY, **sums), key=lambda it: int(it[_KEY]))
    offset, limit, cursor, is_backward = read_page(read_query(request).page or PageOption())
    if is_backward:
        raise Refused("These statistics are paged only forwards, with after.")
    after = read_cursor(cursor, 1)[0] if cursor else 0
    if not isinstance(after, int):
        raise Refused(WRONG_CURSOR)
    items = [it for it in rows if int(it[_KEY]) > after][offset : offset + limit]
    return write_page(items, [[int(it[_KEY])] for it in items], len(rows))


@route(
    "POST",
    "/process-definitions/statistics/message-subscriptions",
    forwarding=Forwarding(optional=("filter", "page")),
    merge=_make_page,
)
def count_subscriptions(request: ViewRequest) -> dict[str, Any]:
    """Return the counts of the subscriptions that match a filter, in the order of the definitions' keys."""
    values = Bindings()
    where = SUBSCRIPTIONS.compile_filter(read_query(request).filter or {}, values)
    part = {"items": read_rows(request.database, _COUNTS.format(where), values)}
    return part if request.is_part else _make_page(request, [part])
