"""One history with every kind of thing that clients search, and many ties, on four partitions."""

import json

from tests.languages.bpmn.build import (
    boundary,
    call,
    end,
    message,
    process,
    receive_task,
    service_task,
    signal,
    start,
    timer,
    user_task,
)
from tests.languages.dmn.build import DISCOUNT, decision_task
from tests.view.cells.scenario import CellScenario

ORDER = process(
    start(),
    decision_task("rate", "discount"),
    service_task("pay"),
    receive_task("confirm", message("confirmed", "=order")),
    user_task("approve", native=True, assignment={"assignee": "=clerk", "candidateGroups": "sales"}),
    call("ship", "shipping"),
    end(),
    [boundary("late", "pay", timer("PT9H")), "end"],
)
SHIPPING = process(start(), service_task("pack"), end(), process_id="shipping")
RETURNS = process(
    start("asked", message("return")), end(), [start("recalled", signal("recall")), "end"], process_id="returns"
)
# Their order by code points differs from those by letters and by UTF-16.
CLERKS = ("ada", "Zoë", "\uff41", "\U0001f600")


def play_orders(folder):
    """Each order gets one step less far than the one before, and several begin in the same millisecond."""
    scenario = CellScenario(folder, ORDER, SHIPPING, RETURNS)
    scenario.do(1, "deploy", [("discount.dmn", DISCOUNT)])
    scenario.settle()
    scenario.orders = []
    for number in range(17):
        partition, steps = 4 - number % 4, 5 - number // 3
        scenario.now += number % 5 == 0
        variables = {"order": f"o{number}", "total": 50 * (number % 3), "clerk": CLERKS[number * 3 % 4]}
        business_id = f"b{number % 5}" * (number % 3)
        engine = scenario.leaders[partition]
        engine.set_time(scenario.now)
        instance = engine.create_instance("process", json.dumps(variables).encode(), business_id=business_id)
        scenario.orders.append(instance.key)
        if steps == 1:
            scenario.fail(partition, "pay", f"Declined {number % 2}")
        if steps >= 2:
            scenario.complete(partition, "pay")
        scenario.settle()
        if steps >= 3:
            scenario.publish("confirmed", f"o{number}")
            scenario.settle()
        if steps >= 4:
            (task,) = read(scenario.one, "POST /user-tasks/search")["items"]
            scenario.do(partition, "complete_user_task", int(task["userTaskKey"]))
        if steps == 5:
            scenario.complete(partition, "pack")
    for key in "abcd":
        scenario.publish("return", key)
    scenario.settle()
    return scenario


def read(views, route, name="", query="", **body):
    response = views.call(route, name, query, **body)
    assert response.status in (200, 204), response.detail
    return json.loads(response.body or "null")


def compare(scenario, route, name="", query="", **body):
    """Return an answer below /v2 or /engine-rest, which must not depend on the number of cells."""
    expected = read(scenario.one, route, name, query, **body)
    assert read(scenario.several, route, name, query, at=3, **body) == expected, (route, name, query, body)
    return expected
