"""One cell and four give the same answers below /view/v1 for the same history."""

from urllib.parse import parse_qs

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.attachment_rows import Attachment
from flowplane_engine.protocol.key_variables import KeyVariable
from flowplane_engine.protocol.routes.declaration import Spread
from flowplane_engine.view.performance.splits import MAX_VALUES
from flowplane_engine.view.performance.tracker import ProcessSettings
from flowplane_engine.view.routes import VIEW_TABLE
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import decision, decision_task, decisions, literal
from tests.view.cells.scenario import CellScenario
from tests.view.tasks.members import ADA, BOSS, scopes_of

PAYMENT = b.process(b.start(), b.service_task("pay"), b.end(), process_id="payment")
APPROVAL = b.user_task("approve", True, {"assignee": "=owner"}, {"dueDate": "2027-01-15T08:00:00Z"}, priority="=total")
LISTS = [
    "instances",
    "instances?order=asc&state=active&column=total",
    "instances?sort=duration",
    "instances?state=stuck",
    "instances?business_keys=order-1&business_keys=order-2",
    "instances?variable=total>10",
    "incidents",
    "jobs",
    "timers",
    "subscriptions",
    "messages",
    "resources",
    "decisions",
    "decision-results",
    "tasks",
    "tasks?sort=newest&search=order-1",
    "tasks?column=city&sort_column=city&postponed=no",
    "tasks?column=total&column=city&sort_column=total&order=desc&words=o+approve",
]
MERGED = [
    *LISTS,
    "overview",
    "overview?range=24h",
    "stalls",
    "stalls?process=process&reason=incident",
    "processes",
    "processes/process",
    "processes/process?version=1",
    "processes/process/performance",
    "processes/payment/performance?period=24h",
    "processes/process/performance?version=2&compare=1",
    "definitions/{definition}/diagram",
    "job-types",
    "variable-names",
    "value-matches?value=OSLO",
    "value-matches?value=order-7",
    "key-samples?processes=process&processes=payment&variable_key=order",
]
OF_ONE_CELL = [
    "instances/{instance}",
    "instances/{instance}/timeline",
    "instances/{instance}/variables",
    "instances/{instance}/step",
    "instances/{instance}/first-variables",
    "decision-results/{result}",
    "tasks/{task}",
    "documents?instance={instance}",
]
# These ask their node, so `test_reading_cells` has them.
WITH_NODE = ["decisions/1", "task-options", "tasks/1/form", "tasks/1/document", "documents/content"]


def make_order(name):
    steps = decision_task("rate", "rate"), b.call("charge", "payment"), b.catch("wait", b.message("paid", "=order"))
    return b.process(b.start(), *steps, APPROVAL, b.end(), name=name)


def play_order(shop, number):
    """Every partition gets orders that stop at each step."""
    partition, progress = number % 4 + 1, number % 5
    variables = {"order": f"order-{number}", "total": number, "city": ["Oslo", "Rome", "Bern"][number % 3]}
    variables |= {"owner": (ADA if number % 3 else BOSS).address, f"only_{partition}": 1}
    shop.start(partition, variables | {"file": {"camunda.document.type": "camunda", "documentId": "invoice"}})
    shop.start(partition, process_id="reminder")
    shop.wait(number + 1)
    if progress:
        shop.complete(partition, "pay")
    else:
        shop.fail(partition, "pay", f"Card {number} was declined")
    shop.settle()
    if progress > 1:
        shop.publish("paid", f"order-{number}")
        shop.settle()
    if progress > 3:
        shop.do(partition, "complete_user_task", max(shop.leaders[partition].state.waits))


@pytest.fixture(scope="module")
def played(tmp_path_factory):
    reminder = b.process(b.start(), b.catch("later", b.timer("P1D")), b.end(), process_id="reminder")
    nightly = b.process(b.start(event=b.timer(cycle="R/P1D")), b.end(), process_id="nightly")
    mailed = b.process(b.start(event=b.message("mail")), b.end(), process_id="mailed")
    alarm = b.process(b.start(event=b.signal("alarm")), b.end(), process_id="alarm")
    shop = CellScenario(tmp_path_factory.mktemp("shop"), make_order("First"), PAYMENT, reminder, nightly, mailed, alarm)
    shop.do(1, "deploy", [("rate.dmn", decisions(decision("rate", literal("total * 2"))))])
    invoice = shop.do(1, "begin_attachment", Attachment("invoice", 7, "", b"", "", ""))
    shop.do(1, "continue_attachment", invoice.key, invoice.piece_keys[0], b"invoice")
    for view in shop.all_views:
        view.key_variables.put(KeyVariable("process", "order"))
        view.performance.entries.put(ProcessSettings("process", 600_000, split_variable="city"))
    for number in range(40):
        if number == 25:
            shop.do(1, "deploy", [("model.bpmn", make_order("Second"))])
        shop.settle()
        play_order(shop, number)
    shop.pass_minutes(3)
    return shop


@pytest.fixture
def shop(played):
    yield played
    played.several.down.clear()


def read_target(shop, target):
    """Return the path and the parameters, with keys of the third cell."""

    def find(path, **parameters):
        keys = (it["key"] for it in shop.one.ask(path, **parameters)["items"])
        return next(key for key in keys if partition_of_key(int(key)) == 3)

    if "{" in target:
        target = target.format(
            definition=shop.one.ask("processes/process")["definition_key"],
            instance=find("instances", state="incident", process="process"),
            result=find("decision-results"),
            task=find("tasks"),
        )
    path, _, query = target.partition("?")
    return path, parse_qs(query)


def read_pages(views, path, **parameters):
    """Return all pages without their cursors. Each is asked for in another cell."""
    pages, cursor = [], ""
    while cursor is not None:
        pages.append(views.ask(path, at=len(pages) % len(views.views) + 1, cursor=cursor, **parameters))
        cursor = pages[-1].pop("next_cursor")
    return pages


def test_these_tests_have_every_route_that_reads_the_history():
    # Nodes count the unsupported calls, so `tests/node/cells` has that route.
    targets = [*MERGED, *OF_ONE_CELL, *WITH_NODE, "task-counter", "unsupported-calls"]
    tested = {VIEW_TABLE.find("GET", it.partition("?")[0]).route.name for it in targets}
    for route in VIEW_TABLE.routes:
        reads_history = route.handler.__module__.split(".")[2] in ("queries", "tasks", "performance")
        if reads_history and route.method == "GET" and not route.path.endswith(("-settings", "-views")):
            assert route.name in tested
            assert route.spread is not Spread.REFUSED


@pytest.mark.parametrize("target", MERGED + OF_ONE_CELL)
def test_four_cells_answer_as_one(shop, target):
    path, parameters = read_target(shop, target)
    assert shop.compare(path, **parameters).get("items") != []


@pytest.mark.parametrize("target", LISTS)
@pytest.mark.parametrize("limit", [4, 7])
def test_cursors_lead_through_the_same_pages(shop, target, limit):
    path, parameters = read_target(shop, target)
    parameters["limit"] = limit
    assert read_pages(shop.several, path, **parameters) == read_pages(shop.one, path, **parameters)


def test_a_member_sees_the_same_tasks_and_no_variables(shop):
    tasks = shop.compare("tasks", scopes=scopes_of(ADA))["items"]
    assert {it["assignee"] for it in tasks} == {ADA.address}
    assert shop.several.request("instances", scopes_of(ADA)).status == 403
    assert not shop.compare("processes/process/performance", scopes=frozenset({"workflows:read"}))["split"]


@pytest.mark.parametrize(
    "target",
    [
        "instances?cursor=1",
        "instances?colour=red",
        "instances/1",
        "instances/word",
        f"instances/{9 << 51}",
        "processes/unknown",
        "processes/process?version=3",
        "processes/process/performance?compare=3",
        "definitions/1/diagram",
        "unknown",
    ],
)
def test_refusals_are_the_same(shop, target):
    path, parameters = read_target(shop, target)
    expected = shop.one.request(path, **parameters)
    assert expected.status in (400, 404)
    assert shop.several.request(path, at=2, **parameters) == expected


@pytest.mark.parametrize("target", MERGED)
@pytest.mark.parametrize("cell", [1, 3])
def test_an_answer_names_the_cell_that_it_lacks(shop, target, cell):
    path, parameters = read_target(shop, target)
    shop.several.down.add(cell)
    freshness = shop.several.ask(path, at=2, **parameters)["view"]
    assert (freshness["state"], freshness["missing_cells"]) == ("partial", [cell])


@pytest.mark.parametrize("target", [*OF_ONE_CELL, "task-counter", "processes/unknown", "processes/process?version=3"])
def test_what_may_be_in_a_missing_cell_is_unavailable(shop, target):
    path, parameters = read_target(shop, target)
    shop.several.down.add(3)
    response = shop.several.request(path, at=2, **parameters)
    assert (response.status, "cell 3" in response.detail) == (503, True)


def test_an_instance_is_shown_while_its_stall_lacks_a_cell(shop):
    path, _ = read_target(shop, "instances/{instance}")
    shop.several.down.add(1)
    instance = shop.several.ask(path, at=2)
    assert ([it["count"] for it in instance["stalls"]], instance["view"]["missing_cells"]) == ([6], [1])


def test_each_of_four_views_stores_at_most_three_tenths(tmp_path):
    shop = CellScenario(tmp_path, PAYMENT)

    def measure():
        shop.one.follow()
        shop.several.follow()
        return [view.database.execute("PRAGMA page_count").fetchone()[0] for view in shop.all_views]

    empty = measure()
    for number in range(2000):
        shop.start(number % 4 + 1, {"order": f"order-{number}", "note": "n" * 200}, "payment")
        shop.complete(number % 4 + 1, "pay")
    one, *four = (pages - before for pages, before in zip(measure(), empty, strict=True))
    assert max(four) <= 0.3 * one, (one, four)


def test_the_task_counter_changes_only_with_new_work(tmp_path):
    shop = CellScenario(tmp_path, b.process(b.start(), b.user_task("approve", True), b.end()))
    counters = []
    for partition, arrives in (2, True), (3, True), (3, False), (2, False), (4, True):
        shop.wait(1)
        if arrives:
            shop.start(partition)
        else:
            shop.do(partition, "complete_user_task", max(shop.leaders[partition].state.waits))
        counters.append(shop.compare("task-counter", at=partition, scopes=scopes_of(BOSS))["counter"])
    assert 0 == counters[3] < counters[0] < counters[1] == counters[2] < counters[4]


def test_a_deleted_version_is_shown_while_any_cell_has_its_instances(tmp_path):
    shop = CellScenario(tmp_path, b.process(b.start(), b.end()))
    shop.start(3)
    first = int(shop.one.ask("processes/process")["definition_key"])
    shop.do(1, "deploy", [("model.bpmn", b.process(b.start(), b.service_task("pay"), b.end()))])
    shop.do(1, "delete_resource", first)
    shop.settle()
    shop.start(2)
    shown = shop.compare("processes/process", version=1)
    assert [(it["version"], it["open_count"]) for it in shown["versions"]] == [(2, 1), (1, 0)]


def test_a_split_never_counts_a_value_too_low(tmp_path):
    shop = CellScenario(tmp_path, b.process(b.start(), b.end()))
    for view in shop.all_views:
        view.performance.entries.put(ProcessSettings("process", split_variable="city"))
    for number in range(MAX_VALUES):
        shop.start(1, {"city": number})
    shop.several.ask("processes/process/performance")
    shop.start(1, {"city": "Oslo"})
    shop.start(2, {"city": "Oslo"})
    rest = shop.several.ask("processes/process/performance")["split"][-1]
    assert (rest["value"], rest["completed_count"]) == (None, 2)
