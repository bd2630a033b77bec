"""Different errors are different stalls."""

from string import ascii_lowercase

import pytest
from flowplane_engine.view.stalls.error_messages import mask_values
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.scenario import ViewScenario

JAVA = "\n\tat shop.Pay.run(Pay.java:12)\n\t... 3 more"
PYTHON = 'Traceback (most recent call last):\n  File "pay.py", line 3\n    pay()\n'


def fail(messages):
    shop = ViewScenario(process(start(), service_task("pay"), end()))
    for message in messages:
        shop.start()
        shop.do(shop.engine.fail_job, shop.take("pay")[0].key, 0, 0, message)
    return shop


@pytest.mark.parametrize(
    ("messages", "groups"),
    [
        ([f"Card declined{JAVA}", f"Timeout at bank{JAVA}"] * 2, {"Card declined": 2, "Timeout at bank": 2}),
        ([f"{PYTHON}KeyError: 'a'", f"{PYTHON}TimeoutError"], {"KeyError: 'a'": 1, "TimeoutError": 1}),
        (["Order A-1 of a@b.de took 1.5s", "Order 404 of c@d.de took 20ms"], {"Order … of … took …": 2}),
        (
            [*(f"Card declined for customer {it}" for it in ("Ada", "Ben Okri", "Cy", "Cy")), "Timeout"],
            {"Card declined for customer …": 4, "Timeout": 1},
        ),
        (["HTTP 402", "HTTP 503"], {"HTTP 402": 1, "HTTP 503": 1}),
        (["Failed:\nno card", "Failed:\nno bank"], {"Failed: no card": 1, "Failed: no bank": 1}),
    ],
)
def test_incidents_are_grouped_by_their_error(messages, groups):
    shop = fail(messages)
    stalls = shop.ask("stalls")["items"]
    assert {it["summary"]: it["count"] for it in stalls} == groups
    assert {it["summary"]: len(shop.keys(stall=it["id"])) for it in stalls} == groups


@pytest.mark.parametrize(
    ("beginning", "ends"),
    [
        ("The request has failed with the status", ["402", "404", "503"]),
        ("The payment could not be made:", ["no card", "no bank", "no money"]),
        ("The payment was rejected because", ["it is late", "it is large", "it is odd"]),
        ("The worker could not connect to the", ["bank", "database"]),
    ],
)
def test_a_common_beginning_does_not_merge_codes_causes_or_just_two_errors(beginning, ends):
    assert len(fail([f"{beginning} {it}" for it in ends]).stalls()) == len(ends)


def test_the_rarest_errors_share_a_stall():
    shop = fail([*ascii_lowercase, "z"])
    mixed, frequent, *others = shop.ask("stalls")["items"]
    assert (mixed["summary"], mixed["is_mixed"]) == ("17 different errors", True)
    assert len(shop.keys(stall=mixed["id"])) == 17
    assert (frequent["summary"], len(others)) == ("z", 8)


def test_a_flood_is_grouped_over_several_searches(monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.stalls.incidents._READ_AT_ONCE", 2)
    shop = fail(["Timeout"] * 3)
    counts = [(it["is_mixed"], it["count"], len(shop.keys(stall=it["id"]))) for it in shop.ask("stalls")["items"]]
    assert counts == [(False, 2, 2), (True, 1, 1)]
    shop.wait(10)
    assert shop.stalls() == [("incident", "pay", 3)]


def test_lists_are_filtered_by_a_part_of_the_message():
    shop = fail(["Überweisung\nabgelehnt", "Timeout"])
    for path in ("instances", "incidents", "jobs"):
        assert (len(shop.keys(path, message="überweisung ab")), shop.keys(path, message="%")) == (1, [])
    assert shop.keys(incident=shop.keys("incidents", message="timeout")) == shop.keys(message="timeout")


@pytest.mark.parametrize(
    "messages",
    [
        ("psycopg2.errors.UniqueViolation", "psycopg2.errors.DeadlockDetected"),
        ("ERR_3DS_DECLINED", "ERR_3DS_TIMEOUT"),
        ("no variable 'address1'", "no variable 'address2'"),
        ("S3 unreachable", "DB2 unreachable"),
        ("订单123余额不足", "订单456银行超时"),
        ("POST /pay -> 402", "POST /pay -> 503"),
        ("Rejected: AC04", "Rejected: AC06"),
        ("PAY-001", "PAY-002"),
    ],
)
def test_a_digit_does_not_hide_the_name_of_an_error(messages):
    assert len(set(map(mask_values, messages))) == 2


@pytest.mark.parametrize(
    "ids",
    [
        ("10482", "10483"),
        ("order-7 ORD-1", "order-81 ORD-22"),
        ("ch_3NqKbcDEfgh", "ch_1ZZab9xyQrs"),
        ("req-0b9e2c4a-77aa-4f10-9c1d-ab34cd56ef78", "req-fe12dc34-1b2c-4d5e-8f90-1a2b3c4d5e6f"),
    ],
)
def test_an_id_makes_no_error_of_its_own(ids):
    assert len({mask_values(f"Request {it} was not found") for it in ids}) == 1
