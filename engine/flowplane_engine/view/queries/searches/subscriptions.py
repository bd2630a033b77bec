"""Message subscriptions, including those of start events, and the messages that they have received."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.history.subscriptions import START_KEY
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.definitions import IS_LATEST
from flowplane_engine.view.queries.searches.operators import KEY, NUMBER, TIME
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, search
from flowplane_engine.view.queries.searches.places import business_id_of, in_element, in_instance, in_model, of_step
from flowplane_engine.view.queries.searches.resource import Searchable, choice, column, json_value, word

_RECEIVED_AT: Final = (
    "(SELECT max(correlated_at) FROM correlations WHERE instance = u.instance AND subscription = u.key)"
)
_COLUMNS: Final = f"""u.owner, u.instance, u.step, u.name, u.correlation_key,
    'PROCESS_EVENT' AS type, {_RECEIVED_AT} AS received_at,
    coalesce((SELECT ended_at FROM elements WHERE key = u.owner), u.since) AS changed_at"""
_OPEN: Final = f"""(SELECT 1 AS is_open, w.key, {_COLUMNS} FROM waits w JOIN subscriptions u ON u.key = w.key
WHERE likelihood(w.kind = 'message', 0.01)) x"""
_ENDED: Final = f"""(SELECT 0 AS is_open, u.key, {_COLUMNS} FROM subscriptions u
WHERE NOT EXISTS (SELECT 1 FROM waits WHERE key = u.key)) x"""
_OF_START_EVENTS: Final = f"""(SELECT {START_KEY} AS key, NULL AS owner, NULL AS instance, s.id AS step,
    start_message AS name, NULL AS correlation_key, 'START_EVENT' AS type,
    ({IS_LATEST}) IS TRUE AS is_open, NULL AS received_at, d.deployed_at AS changed_at
FROM step_details sd INDEXED BY message_starts CROSS JOIN steps s ON s.id = sd.id
    CROSS JOIN definitions d ON d.key = s.definition WHERE start_message IS NOT NULL) x"""
_COMMON: Final = {
    "messageName": column("x.name"),
    "correlationKey": column("x.correlation_key", share=0.0001),
    "elementInstanceKey": in_element("x.owner", "x.instance"),
    **in_model("x.step"),
    **in_instance("x.instance"),
    "businessId": business_id_of("x.instance"),
}

SUBSCRIPTIONS: Final = Searchable(
    "message subscription",
    (_OPEN, _ENDED, _OF_START_EVENTS),
    ("x.key",),
    {
        "messageSubscriptionKey": column("x.key", KEY),
        "messageSubscriptionState": choice(
            {
                "CREATED": "x.is_open",
                "CORRELATED": "NOT x.is_open AND x.received_at NOT NULL",
                "DELETED": "NOT x.is_open AND x.received_at IS NULL",
                "MIGRATED": "",
            }
        ),
        "messageSubscriptionType": word("x.type", ("PROCESS_EVENT", "START_EVENT")),
        "lastUpdatedDate": column("coalesce(x.received_at, x.changed_at)", TIME),
        **_COMMON,
        "processDefinitionName": of_step("dd.name", "x.step"),
        "processDefinitionVersion": of_step("d.version", "x.step", NUMBER),
        "toolProperties": json_value(of_step("sd.tool_properties", "x.step").sql),
        "toolName": of_step("""json_extract(sd.tool_properties, '$."io.camunda.tool:name"')""", "x.step"),
        "inboundConnectorType": of_step("sd.inbound_type", "x.step"),
    },
)

CORRELATIONS: Final = Searchable(
    "correlated message subscription",
    ("correlations x",),
    ("x.element",),
    {
        "subscriptionKey": column("x.subscription", KEY),
        "messageKey": column("x.message", KEY),
        "correlationTime": column("x.correlated_at", TIME, is_required=True),
        "partitionId": column(f"(x.instance >> {PARTITION_SHIFT})", NUMBER),
        **_COMMON,
    },
)

route = Router[ViewRequest](FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, scopes=(Scope.READ_INSTANCES,))


@route("POST", "/message-subscriptions/search", forwarding=SEARCH, **IN_ALL_CELLS)
def _search(request: ViewRequest) -> object:
    """Every cell has the start events, so only the first one lists them."""
    if request.view.cells.is_first:
        return search(SUBSCRIPTIONS, request)
    return search(replace(SUBSCRIPTIONS, sources=(_OPEN, _ENDED)), request)


route.add(
    "POST", "/correlated-message-subscriptions/search", partial(search, CORRELATIONS), forwarding=SEARCH, **IN_ALL_CELLS
)
