"""The orders, cursors, errors and costs of the official searches."""

from contextlib import nullcontext

import pytest
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.queries.searches import pages
from tests.languages.bpmn.build import boundary, end, message, process, service_task, start
from tests.view.scenario import ViewScenario

PAY = process(start(), service_task("pay"), end(), [boundary("asked", "pay", message("ask", "=n")), "end"])
INSTANCES = "POST /process-instances/search"
NEWEST = [{"field": "startDate", "order": "DESC"}]


def play(count):
    """Return a history in which only the last five instances are active, and the very last has an incident."""
    scenario = ViewScenario(PAY)
    scenario.is_following, batches = False, []
    for number in range(count, 0, -1):
        scenario.log = []
        scenario.engine.state.now += number % 2
        scenario.last = scenario.start({"n": number}, business_id=f"b{number}" * (number % 3), tags=(f"t{number}",))
        (scenario.job,) = scenario.take("pay")
        if number > 5 and number % 4:
            scenario.do(scenario.engine.complete_job, scenario.job.key)
        elif number > 5:
            scenario.publish("ask", str(number))
        elif number == 1:
            scenario.do(scenario.engine.fail_job, scenario.job.key, 0)
        batches.append(StoredBatch(scenario.now, scenario.log))
    scenario.projection.store_batches(batches, scenario.position)
    return scenario


@pytest.fixture(scope="module")
def few():
    return play(14)


@pytest.fixture(scope="module")
def many():
    return play(1000)


@pytest.mark.parametrize(
    ("resource", "fields"),
    [
        *(("process-instances", it) for it in ("", "-startDate", "endDate -businessId", "-state -endDate tenantId")),
        ("process-instances", "-endDate"),
        *(("jobs", ""), ("jobs", "-deadline state"), ("variables", "-value")),
    ],
)
def test_cursors_and_offsets_reach_each_row_once_in_both_directions(few, resource, fields):
    def read(**page):
        return few.read(f"POST /{resource}/search", sort=sort, page=page)

    sort = [{"field": it.lstrip("-"), "order": "DESC" if it[0] == "-" else "ASC"} for it in fields.split()]
    expected = rows = read()["items"]
    for option in reversed(sort):
        name = option["field"]
        present = sorted(
            (it for it in expected if it[name]), key=lambda it: it[name], reverse=option["order"] == "DESC"
        )
        expected = present + [it for it in expected if not it[name]]
    assert rows == expected
    for offset in range(0, 14, 3):
        found = read(limit=2, **{"from": offset})
        assert (found["items"], found["page"]["totalItems"]) == (rows[offset : offset + 2], 14)
        assert read(after=found["page"]["endCursor"])["items"] == rows[offset + 2 :]
        assert read(before=found["page"]["startCursor"], limit=4)["items"] == rows[:offset][-4:]


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ({"filter": {"colour": "red"}}, "no filter 'colour'"),
        ({"filter": {"state": "CANCELED"}}, "one of ACTIVE, SUSPENDED, COMPLETED, TERMINATED"),
        ({"filter": {"processInstanceKey": str(2**63)}}, "a whole number"),
        ({"filter": {"startDate": {"$gt": "yesterday"}}}, "a date and time"),
        ({"filter": {"businessId": {"$near": "b"}}}, "$like with a pattern"),
        ({"filter": {"hasIncident": "yes"}}, "true or false"),
        ({"filter": {"variables": [{"name": "n", "value": "ada"}]}}, "JSON as text"),
        ({"filter": {"variables": [{"name": "n", "value": {"$gt": "1"}}]}}, "has no $gt"),
        ({"filter": {"variables": {"n": "1"}}}, "a list such as"),
        ({"filter": {"$or": [{"$or": [{}]}]}}, "no filter '$or'"),
        ({"filter": {"$or": [{}] * 101}}, "at most 100"),
        ({"sort": [{"field": "colour"}]}, "cannot be sorted by 'colour'"),
        ({"page": {"after": "WzEsMiwzXQ=="}}, "same sort order"),
        ({"page": {"from": 9999, "limit": 2}}, "10,000"),
    ],
)
def test_mistakes_are_explained(few, body, reason):
    response = few.call(INSTANCES, **body)
    assert (response.status, reason in response.detail) == (400, True), response.detail


def test_a_filter_as_the_java_client_writes_it_and_the_largest_one(few):
    unset = {"$in": [], "$notIn": [], "$like": None}
    conditions = {"state": {"$eq": "ACTIVE", **unset}, "startDate": {"$gt": "2001-01-01T01:00+01:00", "$in": []}}
    assert len(few.find("process-instances", **conditions, variables=[], tags=[], **{"$or": []})) == 5
    assert not few.find("process-instances", processInstanceKey={"$in": []})
    deep = {"variables": [{"name": "n", "value": {"$notIn": ["2", "{}"]}}], "hasElementInstanceIncident": True}
    assert len(few.find("process-instances", **{"$or": [deep] * 50})) == 1
    assert not few.find("variables", **{"$or": [{"variableKey": {"$neq": 1, "$eq": 1}}]})


def list_common_searches(many):
    own = {"processInstanceKey": many.last}
    cursor = many.read(INSTANCES, sort=NEWEST, page={"from": 500, "limit": 1})["page"]["endCursor"]
    yield "process-instances", {"sort": NEWEST, "page": {"after": cursor, "limit": 5}}
    for order in "ASC", "DESC":
        sort = [{"field": "endDate", "order": order}]
        cursor = many.read(INSTANCES, sort=sort, page={"from": 500, "limit": 1})["page"]["endCursor"]
        for conditions in {}, {"state": "COMPLETED"}, {"businessId": "b7"}:
            for page in {}, {"after": cursor}, {"before": cursor}:
                yield "process-instances", {"filter": conditions, "sort": sort, "page": {"limit": 5, **page}}
    for conditions in (
        {"elementId": "pay", "elementInstanceState": "ACTIVE"},
        *({}, own, {"state": "COMPLETED"}, {"state": {"$neq": "ACTIVE"}}, {"businessId": "b1"}, {"tags": ["t1"]}),
        *({"processDefinitionId": "process"}, {"processDefinitionId": "other"}, {"hasIncident": True}),
        *({"processDefinitionKey": many.job.process.key}, {"parentProcessInstanceKey": many.last}),
        {"processDefinitionId": "process", "state": "COMPLETED", "variables": [{"name": "n", "value": "7"}]},
        {"processDefinitionId": "process", "state": "COMPLETED", "businessId": "b7"},
        {"state": "ACTIVE", "elementId": "pay"},
    ):
        yield "process-instances", {"filter": conditions}
        yield "process-instances", {"filter": conditions, "sort": NEWEST}
    others = {
        "element-instances": [
            {"state": "ACTIVE"},
            {"state": "ACTIVE", "elementId": "pay"},
            {"elementInstanceScopeKey": many.last},
        ],
        "variables": [{**own, "name": "n"}, {"scopeKey": many.last}, {"name": "n", "value": "7"}, {"variableKey": 1}],
        "jobs": [
            *({"state": "ERROR_THROWN"}, {"kind": "TASK_LISTENER"}, {"elementId": "pay"}),
            {"state": "CREATED"},
            {"state": "CREATED", "type": "pay"},
            {"jobKey": many.job.key},
            {**own, "type": "pay"},
        ],
        "message-subscriptions": [{"correlationKey": "7"}, {"messageSubscriptionState": "CREATED"}],
        "correlated-message-subscriptions": [{"correlationKey": "8"}],
        "element-instances/wait-states": [{"elementId": "pay"}],
        "incidents": [{"state": "ACTIVE"}],
    }
    yield from ((name, {"filter": it}) for name, filters in others.items() for it in ({}, own, *filters))


def test_a_page_takes_fewer_steps_than_one_look_at_each_instance(many, monkeypatch):
    searches, costly, steps = list(list_common_searches(many)), [], []
    monkeypatch.setattr(pages, "MAX_ROWS", 10)
    monkeypatch.setattr("flowplane_engine.view.dispatch.limiting_time", lambda _: nullcontext())
    many.database.set_progress_handler(lambda: steps.append(1), 1)
    for resource, body in searches:
        steps.clear()
        many.read(f"POST /{resource}/search", **{"page": {"limit": 5}, **body})
        if len(steps) > 3000:
            costly.append(f"{resource} {body}: {len(steps)}")

    assert not costly, "\n".join(costly)
    page = many.read(INSTANCES, page={"limit": 0})["page"]
    assert (page["totalItems"], page["hasMoreTotalItems"]) == (10, True)
