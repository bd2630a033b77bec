"""A search of any dialect gets results or a refusal. An input is JSON: the route, its query and its body."""

import json
from contextlib import suppress
from functools import cache
from urllib.parse import urlencode

import msgspec
from flowplane_engine.node.gateway.calls.user_task_rows import TASK_FILTERS
from flowplane_engine.node.gateway.filters import compile_filter
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.queries.camunda7.listing import Listing
from flowplane_engine.view.queries.searches.resource import Searchable
from flowplane_engine.view.routes import REST_ROUTES, ROUTES
from tests.languages.bpmn.build import boundary, message, process, service_task, start, user_task
from tests.languages.dmn.build import DISCOUNT, decision_task
from tests.view.scenario import ViewScenario

OPERATORS = ["$eq", "$neq", "$gt", "$lte", "$in", "$notIn", "$exists", "$like", "$or"]
WORDS = [
    *OPERATORS,
    "from",
    "after",
    "before",
    "ACTIVE",
    "process",
    "total_gt_1",
    "like",
    "2027-01-15T08:00:00.000+0000",
]
# Only routes that read the history are called, so that no input can name a server.
PACKAGES = ("flowplane_engine.view.queries", "flowplane_engine.view.tasks.lists")
SEARCHES = {
    route.name: route
    for route in ROUTES
    if "{" not in route.path
    and not route.is_internal
    and getattr(route.handler, "func", route.handler).__module__.startswith(PACKAGES)
}


@cache
def _play():
    asked = boundary("asked", "pay", message("ask", "=total"))
    steps = decision_task("decide", "discount"), service_task("pay"), user_task("review", native=True)
    scenario = ViewScenario(DISCOUNT, process(start(), *steps, [asked]))
    for total in (1, 200, 300, "none"):
        scenario.start({"total": total})
    scenario.complete("pay")
    return scenario


@cache
def _list_fields(name):
    route = SEARCHES[name]
    match getattr(route.handler, "args", ()):
        case [Searchable() as searchable, *_]:
            return list(searchable.all_filters)
        case [Listing() as listing, *_]:
            return [*listing.sorts, *listing.filters]
    if name not in REST_ROUTES and "query" in route.types:
        return list(route.types["query"].__struct_encode_fields__)
    return ["processInstanceKey", "name", "value", "scopeKey", *TASK_FILTERS]


def _list_requests(name):
    field = _list_fields(name)[0]
    variables = [{"name": "total", "value": "1"}]
    yield {}, {}
    if name.endswith("/search"):
        body = {"sort": [{"field": field, "order": "DESC"}], "page": {"limit": 1}}
        page = json.loads(_play().call(name, **body).body or "{}").get("page", {})
        yield {}, body | {"page": {"limit": 1, "after": page.get("endCursor")}}
        yield {}, {"filter": {field: {"$in": ["1"]}}}
        yield from (({}, {"filter": {it: variables}}) for it in _list_fields(name) if it.endswith("ariables"))
    elif name.startswith("POST"):
        yield {"maxResults": "1"}, {"sorting": [{"sortBy": field, "sortOrder": "asc"}]}
        compared = [variables[0] | {"operator": "eq"}]
        yield from (({}, {it: compared}) for it in _list_fields(name) if it.endswith("ariables"))


def list_seeds():
    return [json.dumps([name, *request]).encode() for name in SEARCHES for request in _list_requests(name)]


def mutate(data, mutator):
    try:
        name, query, body = json.loads(data)
    except ValueError:
        return mutator.random.choice(mutator.seeds)
    words = mutator.random.choice([WORDS, _list_fields(name)])
    if name.startswith("GET"):
        query = mutator.change_json(query, words)
    else:
        body = mutator.change_json(body, words)
    return json.dumps([name, query, body]).encode()


def read(data):
    try:
        name, query, body = json.loads(data)
        parameters = urlencode(query, doseq=True, errors="surrogatepass")
    except ValueError, TypeError:
        return
    content = json.dumps(body).encode()
    if name in REST_ROUTES:
        call = ClientRequest("GET", f"v2/?{parameters}", content, None, rest_route=name)
    else:
        call = ClientRequest(SEARCHES[name].method, f"{SEARCHES[name].path}?{parameters}", content, None)
    _play().answer(call)
    # The node searches open tasks itself.
    if name == "POST /user-tasks/search" and isinstance(body, dict) and isinstance(body.get("filter"), dict):
        with suppress(Refused, msgspec.DecodeError):
            compile_filter(json.dumps(body["filter"]).encode(), TASK_FILTERS)
