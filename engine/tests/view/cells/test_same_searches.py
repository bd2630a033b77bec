"""Below /v2 and /engine-rest, four cells give the answers that one cell gives for the same history, or 503."""

import pytest
from flowplane_engine.view.routes import REST_ROUTES
from tests.view.cells.orders import SHIPPING, compare, play_orders, read
from tests.view.cells.scenario import CellScenario

SEARCHES = [it for it in REST_ROUTES if it.endswith("/search") and "{" not in it and "batch" not in it]
LISTS = [it.removesuffix("/count") for it in REST_ROUTES if it.startswith("GET") and it.endswith("/count")]
KEY_MEMBERS = {
    "process-instances": "processInstanceKey",
    "element-instances": "elementInstanceKey",
    "incidents": "incidentKey",
    "variables": "variableKey",
    "user-tasks": "userTaskKey",
    "process-definitions": "processDefinitionKey",
    "decision-definitions": "decisionDefinitionKey",
    "decision-requirements": "decisionRequirementsKey",
    "decision-instances": "decisionEvaluationInstanceKey",
}
INSTANCES = "POST /process-instances/search"


@pytest.fixture(scope="module")
def orders(tmp_path_factory):
    return play_orders(tmp_path_factory.mktemp("orders"))


@pytest.fixture(scope="module")
def uneven(tmp_path_factory):
    """Over 10,000 variables. Cell 2 has most of them, and cell 4 has none."""
    scenario = CellScenario(tmp_path_factory.mktemp("uneven"), SHIPPING)
    for partition in (2, 1, 2, 3, 2, 2, 2) * 30:
        scenario.start(partition, {f"v{number}": number for number in range(50)}, "shipping")
    return scenario


def list_choices(refusal):
    """Return the names that the error for an unknown sort order lists."""
    assert refusal.status == 400
    return refusal.detail.rpartition(": ")[2].rstrip(".").split(", ")


@pytest.mark.product
@pytest.mark.parametrize("route", SEARCHES)
def test_every_order_of_a_search_has_the_same_pages_and_cursors(orders, route):
    total = compare(orders, route)["page"]["totalItems"]
    assert total
    fields = list_choices(orders.several.call(route, sort=[{"field": "colour"}]))
    for field, second in zip(fields, reversed(fields), strict=True):
        for sort in ([{"field": field}], [{"field": field, "order": "DESC"}, {"field": second}]):
            page = compare(orders, route, sort=sort, page={"from": min(total // 2, 9), "limit": 2})["page"]
            compare(orders, route, sort=sort, page={"after": page["endCursor"], "limit": 9})
            compare(orders, route, sort=sort, page={"before": page["startCursor"], "limit": 4})


@pytest.mark.parametrize("field", ["startDate", "endDate", "tenantId"])
def test_cursors_lead_through_ties_and_missing_values_in_both_directions(orders, field):
    sort = [{"field": field, "order": "DESC"}]
    whole = read(orders.one, INSTANCES, sort=sort)
    forward, cursor = [], None
    while (found := read(orders.several, INSTANCES, sort=sort, page={"after": cursor, "limit": 2}))["items"]:
        forward, cursor = forward + found["items"], found["page"]["endCursor"]
    backward = forward[-1:]
    while (found := read(orders.several, INSTANCES, sort=sort, page={"before": cursor, "limit": 2}))["items"]:
        backward, cursor = found["items"] + backward, found["page"]["startCursor"]
    assert forward == backward == whole["items"]


@pytest.mark.parametrize("resource", KEY_MEMBERS)
def test_every_read_by_a_key_finds_its_cell(orders, resource):
    routes = [name for name in REST_ROUTES if f" /{resource}/{{" in name and not name.endswith("tion")]
    items = read(orders.one, f"POST /{resource}/search")["items"]
    assert routes
    for item in items[:: len(items) // 9 + 1]:
        for route in routes:
            compare(orders, route, item[KEY_MEMBERS[resource]])


def test_task_lists_add_their_totals(orders):
    for conditions in ({"candidateGroup": "sales"}, {"assignee": "ada"}, {"state": "COMPLETED"}):
        assert compare(orders, "POST /user-tasks/search", filter=conditions, page={"limit": 1})["items"]


@pytest.mark.parametrize("route", LISTS)
def test_every_list_of_camunda_7_has_the_same_items_count_and_pages(orders, route):
    items = compare(orders, route)
    assert compare(orders, f"{route}/count")["count"] == len(items) > 0
    for name in list_choices(orders.several.call(route, query="sortBy=colour&sortOrder=asc")):
        for order in ("asc", "desc"):
            compare(orders, route, query=f"sortBy={name}&sortOrder={order}&firstResult=1&maxResults=14")
    for item in items[:: len(items) // 9 + 1] if f"{route}/{{id}}" in REST_ROUTES else ():
        assert compare(orders, f"{route}/{{id}}", item["id"]) == item


@pytest.mark.parametrize(("offset", "limit"), [(0, 0), (0, 700), (101, 3), (2001, 3), (9990, 10)])
def test_deep_and_large_pages_of_a_search_are_exact(uneven, offset, limit):
    for sort in ([], [{"field": "name", "order": "DESC"}]):
        found = compare(uneven, "POST /variables/search", sort=sort, page={"from": offset, "limit": limit})
        assert len(found["items"]) == limit
        assert (found["page"]["totalItems"], found["page"]["hasMoreTotalItems"]) == (10_000, True)


@pytest.mark.parametrize(("offset", "count"), [(7777, 5), (10_498, 2), (10_500, 0), (2**31 - 1, 0)])
def test_a_list_of_camunda_7_reaches_any_offset(uneven, offset, count):
    query = f"sortBy=variableName&sortOrder=desc&firstResult={offset}&maxResults=5"
    assert len(compare(uneven, "GET /variable-instance", query=query)) == count


@pytest.mark.product
def test_a_list_that_is_too_long_only_in_all_cells_together_is_refused(uneven):
    assert "More than 10,000 items match" in uneven.several.call("GET /variable-instance").detail


def test_a_deleted_version_drains_while_any_cell_runs_it(tmp_path):
    scenario = CellScenario(tmp_path, SHIPPING)
    (key,) = scenario.leaders[1].state.processes
    scenario.start(3, process_id="shipping")
    scenario.do(1, "delete_resource", key)
    scenario.settle()
    assert compare(scenario, "GET /process-definitions/{key}", key)["state"] == "DRAINING"
    assert compare(scenario, "POST /process-definitions/search", filter={"state": "DELETED"})["items"] == []


def test_only_the_answers_that_need_a_missing_cell_fail(orders, monkeypatch):
    monkeypatch.setattr(orders.several, "down", {4})
    missing, _, present, *_ = map(str, orders.orders)
    for route in (*SEARCHES, *LISTS, *(f"{it}/count" for it in LISTS)):
        is_about_models = any(word in route for word in ("definition", "deployment", "requirements"))
        assert orders.several.call(route).status == (200 if is_about_models else 503), route
    assert orders.several.call("GET /process-instances/{key}", missing).status == 503
    assert orders.several.call(INSTANCES, filter={"processInstanceKey": missing}).status == 503
    assert orders.several.call(INSTANCES, filter={"processInstanceKey": {"$neq": present}}).status == 503
    variable, *_ = compare(orders, "POST /variables/search", filter={"processInstanceKey": present})["items"]
    assert compare(orders, "GET /variables/{key}", variable["variableKey"])
    assert compare(orders, "GET /history/activity-instance", query=f"processInstanceId={present}")
    assert compare(orders, "POST /history/activity-instance/count", processInstanceId=present)["count"]


def test_the_counts_of_subscriptions_add_up(orders):
    route = "POST /process-definitions/statistics/message-subscriptions"
    waiting = {"messageSubscriptionState": "CREATED", "messageSubscriptionType": "PROCESS_EVENT"}
    total = read(orders.one, "POST /message-subscriptions/search", filter=waiting)["page"]["totalItems"]
    first = compare(orders, route, page={"limit": 1})
    rest = compare(orders, route, page={"after": first["page"]["endCursor"]})
    assert sum(it["activeSubscriptions"] for it in first["items"] + rest["items"]) == total > 0
