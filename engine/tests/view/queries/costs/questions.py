"""Makes a request for each declared filter and order of the lists that grow with the instances."""

import re
from functools import partial

import msgspec
from flowplane_engine.protocol.camunda7.names import CANDIDATES_PATH, RECEIVERS_PATH
from flowplane_engine.protocol.types import PageQuery
from flowplane_engine.view.queries.camunda7.listing import list_items
from flowplane_engine.view.queries.searches import (
    decisions,
    incidents,
    instances,
    jobs,
    subscriptions,
    user_tasks,
    variables,
    wait_states,
)
from flowplane_engine.view.routes import REST_ROUTES, VIEW_TABLE

PAGE = 3
KINDS = ("common", "rare")
SEARCHES = {
    "process-instances": instances.INSTANCES,
    "element-instances": instances.ELEMENTS,
    "element-instances/wait-states": wait_states.WAIT_STATES,
    "incidents": incidents.INCIDENTS,
    "jobs": jobs.JOBS,
    "message-subscriptions": subscriptions.SUBSCRIPTIONS,
    "correlated-message-subscriptions": subscriptions.CORRELATIONS,
    "variables": variables.VARIABLES,
    "user-tasks": user_tasks.USER_TASKS,
    "decision-instances": decisions.DECISION_INSTANCES,
}
LISTINGS = {
    route.path: route.handler.args[0]
    for route in REST_ROUTES.values()
    if route.method == "GET" and route.merge and getattr(route.handler, "func", None) is list_items
}
VIEW_LISTS = ("instances", "incidents", "jobs", "timers", "subscriptions", "messages", "tasks", "decision-results")
ELEMENTS = {"incident": "failure", "external|jobs": "job", "job|timer": "timer", "subscription": "message", "": "task"}


def choose(table, name):
    return next(value for pattern, value in table.items() if re.search(pattern, name))


def describe(history, kind, path):
    """Return what belongs to one running instance, and suits a list."""
    instance = history.running[kind]
    element_id = f"{kind}-{choose(ELEMENTS, path)}"
    (element,) = history.find("element-instances", processInstanceKey=instance, elementId=element_id)
    return instance, element_id, element["elementInstanceKey"], element["processDefinitionKey"]


def list_searches(history, path):
    """A member is compared with its value in an item of each process."""
    ask = partial(history.read, f"POST /{path}/search", page={"limit": PAGE})
    yield "all", ask
    for kind in KINDS:
        instance, element_id, element, _ = describe(history, kind, path)
        items = history.find(path, processInstanceKey=instance)
        item = next((it for it in items if it.get("elementId") == element_id or it.get("name") == kind), items[0])
        others = {
            "ariables$": [{"name": kind, "value": f'"{kind}"'}],
            "Date$|Time$|deadline": history.middle.isoformat(),
            "Key$": element,
            "^has": kind == "common",
            "elementId": element_id,
            "State$": "ACTIVE",
            "waitStateType": "JOB",
            "": kind,
        }
        # That one is always refused.
        for name in SEARCHES[path].all_filters.keys() - {"incidentErrorHashCode"}:
            value = choose(others, name) if item.get(name) is None else item[name]
            yield f"{name}={kind}", partial(ask, filter={name: value})
    for name, member in SEARCHES[path].members.items():
        for order in ("asc", "desc") if member.filter else ():
            yield f"{name}:{order}", partial(ask, sort=[{"field": name, "order": order.upper()}])


def list_camunda7(history, path):
    ask = partial(history.read, f"GET {path}", maxResults=PAGE)
    listing = LISTINGS[path]
    yield "all", ask
    for kind in KINDS:
        instance, element_id, element, definition = describe(history, kind, path)
        values = {
            "IgnoreCase": False,
            "orQueries": [{"assignee": kind, "candidateGroups": [kind]}],
            "^(with|include|no[tR]|rootProcessInstances)|ed$|Log$|Tenant|^(active|timers|messages|open)$": True,
            "ariables$|Values$": f"{kind}_eq_{kind}",
            "Before|After|Date$|On$": history.middle.strftime("%Y-%m-%dT%H:%M:%S.000+0000"),
            "usinessKey": f"{kind}0",
            "riority": 50 if kind == "common" else 70,
            "DefinitionId": definition,
            "rocessInstance": str(instance),
            "ctivityId|taskDefinitionKey": element_id,
            "Id|configuration": element,
            "activityType": "userTask",
            "eventType": "message",
            "incidentType": "failedExternalTask",
            "": kind,
        }
        for name in listing.filters:
            yield f"{name}={kind}", partial(ask, **{name: choose(values, name)})
        for name in {"assignee", "candidateGroup", "candidateGroups"} & listing.filters.keys():
            yield f"{name}+newest={kind}", partial(ask, sortBy="created", sortOrder="desc", **{name: kind})
    for name in listing.sorts:
        for order in ("asc", "desc"):
            yield f"{name}:{order}", partial(ask, sortBy=name, sortOrder=order)


def list_fetches(history, path):
    """These are the requests of `node.camunda7.polling`, with each filter in each order."""
    urgent = {"sortBy": "priority", "sortOrder": "desc"}
    oldest, newest = ({"sortBy": "createTime", "sortOrder": it} for it in ("asc", "desc"))
    orders = {
        "urgent": [urgent],
        "oldest": [oldest],
        "newest": [newest],
        "urgent+oldest": [urgent, oldest],
        "urgent+newest": [urgent, newest],
    }
    ask = partial(
        history.read, f"POST {CANDIDATES_PATH}", topicName="shared", notPaused=[], partitionIn=[1], maxResults=PAGE
    )
    for kind in KINDS:
        *_, definition = describe(history, kind, path)
        filters = {
            "topicName": kind,
            "businessKey": f"{kind}0",
            "processDefinitionId": definition,
            "processDefinitionIdIn": [definition, "1"],
            "processDefinitionKey": kind,
            "processDefinitionKeyIn": [kind, "other"],
            "processDefinitionVersionTag": kind,
            "anyProcessVariable": {kind: kind},
            "notPaused": [kind],
        }
        for name, value in filters.items():
            for order, sorting in orders.items():
                yield f"{name}+{order}={kind}", partial(ask, sorting=sorting, **{name: value})


def list_messages(history):
    for kind in KINDS:
        ask = partial(history.read, f"POST {RECEIVERS_PATH}", kind, eventName=kind, maxResults=2)
        keys = [{"name": "rare", "operator": "eq", "value": "rare"}]
        filters = {
            "businessKey": f"{kind}0",
            "processInstanceId": history.running[kind],
            "correlationKeys": keys,
            "localCorrelationKeys": keys,
        }
        for name, value in filters.items():
            yield f"{name}={kind}", partial(ask, **{name: value})


def list_view(history, path):
    ask = partial(history.ask, path, limit=PAGE)
    yield "all", ask
    for order in ("asc", "desc"):
        yield f"all:{order}", partial(ask, order=order)
    fields = msgspec.inspect.type_info(VIEW_TABLE.find("GET", path).route.types["query"]).fields
    for kind in KINDS:
        instance, element_id, element, definition = describe(history, kind, path)
        values = {
            "^variable": f"{kind}={kind}",
            "after|before": history.middle.isoformat(),
            "business": f"{kind}0",
            "definition": definition,
            "^(instance|key|root)$": instance,
            "incident|step": element,
            "element": element_id,
            "_ms": 1,
            "": kind,
        }
        for field in fields:
            if words := list_words(field.type):
                yield from ((f"{field.name}={word}", partial(ask, **{field.name: word})) for word in words if word)
            elif field.name == "sort_column":
                yield f"sort_column={kind}", partial(ask, column=kind, sort_column=kind)
            elif field.name not in PageQuery.__struct_fields__:
                yield f"{field.name}={kind}", partial(ask, **{field.name: choose(values, field.name)})


def list_words(kind):
    """Return the values of an enumeration, also within an annotation or a list."""
    inner = getattr(kind, "type", None) or getattr(kind, "item_type", None)
    return list_words(inner) if inner else getattr(kind, "values", ())


LISTS = {
    **{f"/v2/{path}/search": partial(list_searches, path=path) for path in SEARCHES},
    **{f"/engine-rest{path}": partial(list_camunda7, path=path) for path in LISTINGS},
    "/engine-rest/external-task/fetchAndLock": partial(list_fetches, path="external-task"),
    "/engine-rest/message": list_messages,
    **{f"/view/v1/{path}": partial(list_view, path=path) for path in VIEW_LISTS},
}
