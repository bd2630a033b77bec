"""The view's lists, filters and pages."""

from datetime import UTC, datetime

import pytest
from tests.languages.bpmn.build import (
    boundary,
    call,
    catch,
    end,
    exclusive,
    flow,
    loop,
    message,
    process,
    service_task,
    start,
    subprocess,
    timer,
    when,
)
from tests.view.scenario import ViewScenario

ORDER = process(
    start(),
    service_task("pay", name="Charge\n card"),
    exclusive("large", default="small"),
    when("=total > 100", "insured"),
    call("insure", "insurance"),
    catch("delivered", message("delivered", "=id")),
    end(),
    ["large", flow("small"), "delivered"],
    [boundary("late", "pay", timer("PT1H")), end("gave-up")],
    name="Order",
)
INSURANCE = process(
    start(),
    subprocess("inner", start("begin"), service_task("sign", loop=loop("=[1,2,3]")), end("signed")),
    end(),
    process_id="insurance",
)


@pytest.fixture(scope="module")
def shop():
    """Four orders, a minute apart: completed, insuring, failed, and waiting for payment."""
    shop = ViewScenario(INSURANCE, ORDER)
    shop.orders = []
    for number, total, city in ((1, 5, "Bonn"), (2, 500.0, "Köln"), (3, 31.4, "Köln"), (4, 7, None)):
        variables = {"id": str(number), "total": total, "city": city, "cart": {"items": [{"sku": f"A-{number}"}]}}
        shop.orders.append(shop.start(variables))
        shop.wait(60)
        if number < 3:
            shop.complete("pay", {"isPaid": True})
        elif number == 3:
            shop.do(shop.engine.fail_job, shop.take("pay")[0].key, 0, 0, "The bank answers 503\nTraceback")
    shop.publish("delivered", "1")
    shop.publish("delivered", "1")
    shop.publish("delivered", "nobody")
    shop.publish("delivered", "4", ttl=3600)
    shop.see_worker("pay", "payments-1")
    return shop


def numbers(shop, **filters):
    return [shop.orders.index(key) + 1 if key in shop.orders else "called" for key in shop.keys(**filters)]


@pytest.mark.parametrize(
    ("filters", "expected"),
    [
        ({}, [4, 3, "called", 2, 1]),
        ({"order": "asc", "process": "process"}, [1, 2, 3, 4]),
        ({"state": "active", "process": " process "}, [4, 3, 2]),
        ({"state": "ended", "element": ""}, [1]),
        ({"state": "incident"}, [3]),
        ({"state": "stuck"}, [3]),
        ({"state": "canceled"}, []),
        ({"state": ["incident", "completed", "ended"]}, [3, 1]),
        ({"state": ["stuck", "canceled"]}, [3]),
        ({"state": ["stuck", "active"]}, [4, 3, "called", 2]),
        ({"ended_after": "2027-01-15T08:00:00Z", "ended_before": "2028-01-01T00:00:00Z"}, [1]),
        ({"ended_after": "2028-01-01T00:00:00Z"}, []),
        ({"ended_before": "2027-01-15T08:00:00Z"}, []),
        ({"element": "pay"}, [4, 3]),
        ({"element": "sign"}, ["called"]),
        ({"element": "pay", "state": "completed"}, []),
        ({"stall": "gone"}, []),
        ({"started_before": "2027-01-15T09:01:00+01:00"}, [1]),
        ({"started_after": "2027-01-15T08:03:00Z"}, [4]),
        ({"variable": "id=3"}, [3]),
        ({"variable": ' id == "3" '}, [3]),
        ({"variable": "total = 500", "process": "process"}, [2]),
        ({"variable": "total = 31.40"}, [3]),
        ({"variable": "total = '5'"}, []),
        ({"variable": ["city = “Köln”", "total < 100"]}, [3]),
        ({"variable": "city ~ BON"}, [1]),
        ({"variable": "city = null"}, [4]),
        ({"variable": "city != Köln"}, [4, 1]),
        ({"variable": "cart.items[0].sku = A-4"}, [4]),
        ({"variable": "isPaid = true", "state": "completed"}, [1]),
        ({"variable": "isPaid", "process": "process"}, [2, 1]),
        ({"variable": 'id = "\'; DROP TABLE instances; --"'}, []),
    ],
)
@pytest.mark.parametrize("few", [1, 5000], ids=["walking", "sorting"])
def test_instances_are_filtered(shop, filters, expected, few, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.queries.instances._FEW", few)
    assert numbers(shop, **filters) == expected


@pytest.mark.parametrize("order", ["asc", "desc"])
@pytest.mark.parametrize("path", ["instances", "jobs", "messages", "timers"])
def test_pages_add_up_to_the_list(shop, path, order):
    everything, keys, cursor = shop.keys(path, order=order), [], ""
    while cursor is not None:
        page = shop.ask(path, limit=1, cursor=cursor, order=order)
        assert (page["total"], page["is_total_exact"]) == (len(everything), True)
        keys, cursor = [*keys, *(int(item["key"]) for item in page["items"])], page["next_cursor"]
    assert keys == everything
    assert len(keys) > 1


def test_an_instance_has_its_timeline_path_and_variables(shop):
    instance = shop.ask(f"instances/{shop.orders[0]}")
    steps = instance["timeline"]["items"]
    assert [it["element_id"] for it in steps] == ["start", "pay", "large", "delivered", "end"]
    assert (steps[1]["element_name"], steps[1]["attempts"]) == ("Charge card", 1)
    assert (steps[1]["started_at"], steps[1]["ended_at"]) == ("2027-01-15T08:00:00Z", "2027-01-15T08:01:00Z")
    assert instance["taken_flows"] == ["delivered-to-end", "pay-to-large", "small", "start-to-pay"]
    assert {it["name"]: it["value"] for it in instance["variables"]["items"]}["isPaid"] == "true"
    assert (instance["state"], instance["tokens"], instance["process_name"]) == ("completed", [], "Order")


def test_a_token_says_what_it_waits_for(shop):
    instance = shop.ask(f"instances/{shop.orders[2]}")
    ((token,), (stall,)) = instance["tokens"], instance["stalls"]
    assert [(it["kind"], it["state"], it["element_id"]) for it in token["waits"]] == [
        ("job", "blocked", "pay"),
        ("timer", None, "late"),
    ]
    assert (stall["id"], stall["summary"]) == (token["stall_id"], "The bank answers 503")
    assert instance["elements"]["pay"] == {"open_count": 1, "completed_count": 0, "incident_count": 1}


def test_called_instances_lead_to_their_callers_and_back(shop):
    (token,) = shop.ask(f"instances/{shop.orders[1]}")["tokens"]
    called = shop.ask(f"instances/{token['called_instance_key']}")
    assert called["parent_key"] == called["root_key"] == str(shop.orders[1])
    assert [it["element_id"] for it in called["tokens"]] == ["sign"] * 3
    assert numbers(shop, root=shop.orders[1]) == ["called", 2]
    assert shop.ask("processes/insurance")["elements"]["sign"]["open_count"] == 3


@pytest.mark.parametrize("hours", [6, 24])
def test_a_longer_range_sums_the_starts_and_keeps_the_peaks(shop, hours):
    series = shop.ask("overview", range=f"{hours}h")["by_minute"]
    assert series["step_minutes"] * len(series["started"]) == hours * 60
    assert (sum(series["started"]), max(series["open"]), series["open"][0], series["incidents"][-1]) == (5, 5, 0, 1)


def test_the_overview_has_figures_for_each_minute(shop):
    overview = shop.ask("overview")
    series = overview["by_minute"]
    assert (overview["open_count"], overview["incident_count"], overview["stalls"]["stuck_count"]) == (4, 1, 1)
    assert [series[name][-6:] for name in ("started", "open", "incidents")] == [
        [0, 1, 1, 2, 1, 0],
        [0, 1, 2, 4, 5, 4],
        [0, 0, 0, 0, 1, 1],
    ]
    order = overview["processes"]["items"][0]
    assert (order["name"], order["open_count"], order["typical_ms"]) == ("Order", 3, 240_000)
    assert datetime.fromisoformat(overview["view"]["as_of"]) == datetime.fromtimestamp(shop.now / 1000, UTC)


def test_jobs_timers_and_messages_are_listed(shop):
    pay, sign = shop.ask("job-types")["items"]
    assert (pay["ready_count"], pay["blocked_count"], sign["ready_count"], sign["workers"]) == (1, 1, 3, [])
    assert (pay["workers"][0]["name"], pay["workers"][0]["is_connected"]) == ("payments-1", True)
    (job,) = shop.ask("jobs", state="blocked", process="process", element="pay", instance=shop.orders[2])["items"]
    assert job["failure"].startswith("The bank")
    assert [it["due_at"] for it in shop.ask("timers")["items"]] == ["2027-01-15T09:02:00Z", "2027-01-15T09:03:00Z"]
    states = [it["state"] for it in shop.ask("messages", order="asc")["items"]]
    assert states == ["received", "late", "unmatched", "buffered"]
    assert shop.ask("incidents", element="pay")["total"] == 1


def test_variables_need_their_own_scope(shop):
    reader, path = frozenset({"workflows:read"}), f"instances/{shop.orders[0]}"
    assert shop.ask(path, scopes=reader)["variables"] is None
    assert shop.request(f"{path}/variables", reader).status == 403
    assert shop.request("instances", reader, variable="id = 1").status == 403
    assert shop.request("rebuild", reader, "POST").status == 403
    assert shop.request("overview", frozenset()).status == 403


@pytest.mark.parametrize(
    ("path", "parameters", "status", "text"),
    [
        ("instances", {"status": "active"}, 400, "no parameter 'status'"),
        ("instances", {"state": "open"}, 400, "state"),
        ("instances", {"process": ["a", "b"]}, 400, "more than once"),
        ("instances", {"limit": 0}, 400, "limit"),
        ("instances", {"cursor": "2"}, 400, "cursor"),
        ("instances", {"root": 2**63}, 400, "root"),
        ("instances", {"started_after": "yesterday"}, 400, "started_after"),
        ("instances", {"variable": "= 1"}, 400, "such as orderId = 10482"),
        ("instances", {"variable": "id <> 5"}, 400, "such as orderId = 10482"),
        ("instances", {"variable": "id != "}, 400, "such as orderId = 10482"),
        ("instances", {"variable": "id <="}, 400, "such as orderId = 10482"),
        ("instances/abc", {}, 400, "not a key"),
        ("instances/1", {}, 404, "no instance 1"),
        ("processes/process", {"version": 2}, 404, "no such version"),
        ("things", {}, 404, "It has: "),
        ("rebuild", {}, 405, "takes POST"),
    ],
)
def test_bad_questions_are_refused(shop, path, parameters, status, text):
    response = shop.request(path, **parameters)
    assert response.status == status
    assert text in response.detail


def test_a_search_that_takes_too_long_is_ended(shop, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("flowplane_engine.view.queries.scans._MAX_SECONDS", -1)
        patch.setattr("flowplane_engine.view.queries.scans._STEPS_BETWEEN_CHECKS", 1)
        assert shop.request("instances").title == "TOO_BROAD"
    assert shop.keys()


def test_a_long_value_is_cut_off_and_does_not_break_searches():
    shop = ViewScenario(INSURANCE, ORDER)
    key = shop.start({"scan": "ü" * 100_000})
    (variable,) = shop.ask(f"instances/{key}/variables")["items"]
    assert variable["is_cut_off"]
    assert len(variable["value"]) < variable["size"]
    assert (shop.keys(variable="scan.page = 1"), shop.keys(variable="scan")) == ([], [key])
