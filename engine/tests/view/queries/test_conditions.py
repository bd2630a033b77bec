"""A condition is read as it is meant, or refused."""

import pytest
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.view.dispatch import respond
from tests.languages.bpmn.build import end, loop, process, service_task, start
from tests.view.scenario import ViewScenario

from flowplane_shared.conditions import InvalidCondition, parse_condition

UNCLEAR = """id != A-1 and id != A-2
id != "A-1" AND id != "A-2"
id != 'A-1', 'A-2'
id != A-1, A-2
id != A-1;A-2
id != A-1 A-2
id != A-1|A-2
id != A-1 or A-2
id!=1&&id!=2
id != 1 zip = 2
id != ["A-1"]
id != (A-1)
id != "A-1
id != A-*
id !== 1
id ≠ 1
id not in (A-1)
id is null
not id = 1
"id" = 1
paid != True
1 < total < 5
total > 1000 and zip = 10115
total > 1.234,50
total != 1,5
total > 1 000
total > €5
total > 5k
due < 31.12.2026
due < now()
due < today
due < Dec 1 2026
due < 2026-12-1
at > 2026-12-27 10:00
total > 1.000
total != 100 EUR
total != 5.
total != $100
id != A-1/A-2
id != A-1\u200b
id != A-1 but not vip
id != None
id = A-*
id = A-1|A-2
state = paid or shipped
orderId:A-1
orderId A-1"""


@pytest.mark.parametrize("text", UNCLEAR.splitlines())
def test_an_unclear_condition_is_refused(text):
    with pytest.raises(InvalidCondition):
        parse_condition(text)


@pytest.mark.parametrize("operator", ["=", "!="])
def test_a_single_value_needs_no_quotes(operator):
    for value in ("A-1", "New York", "O'Brien", "OR", "R&D", "a+b@c.de", "YQ==", "https://a.de/?b=1&c=2", "01067"):
        assert parse_condition(f"first name {operator} {value}") == ("first name", "", operator, value, ("text",))


@pytest.mark.parametrize(
    ("text", "value", "types"),
    [
        ('a != "x, y and z"', "x, y and z", ("text",)),
        ("`Amount (EUR)` > 1.125", "1.125", ("number",)),
        ("a = Johnson & Johnson", "Johnson & Johnson", ("text",)),
        ("a = Research and Development", "Research and Development", ("text",)),
        ("a = 's-Hertogenbosch", "'s-Hertogenbosch", ("text",)),
        ("a = 'O'Brien'", "O'Brien", ("text",)),
        ("a != +49 30 1234", "+49 30 1234", ("text",)),
        ("a == 5", "5", ("number", "text")),
        ("a > -1.5", "-1.5", ("number",)),
        ("a < 2026-12-31T10:00:00Z", "2026-12-31T10:00:00Z", ("text",)),
        ("a != true", "true", ("boolean", "text")),
        ("a = [1,2]", "[1,2]", ("json", "text")),
    ],
)
def test_a_value_has_its_types(text, value, types):
    assert parse_condition(text)[3:] == (value, types)


def test_a_repair_takes_only_what_its_dry_run_has_shown():
    shop = ViewScenario(process(start(), service_task("pay"), end()))
    keys = [shop.start({"order": {"id": f"A-{number}"}}) for number in range(3)]
    body = {"action": {"type": "cancel"}, "filter": {"variable": ["order.id != A-1"]}}
    preview = shop.ask("repairs", method="POST", body=body | {"dry_run": True})
    assert preview["conditions"] == [{"name": "order.id", "operator": "!=", "value": "A-1", "types": ["text"]}]
    assert [it["variables"][0]["value"] for it in preview["samples"]] == ['"A-0"', '"A-2"']
    # The count stays the same.
    shop.do(shop.engine.cancel_instance, keys[0])
    shop.start({"order": {"id": "A-3"}})
    assert shop.request("repairs", method="POST", body=body | {"preview_id": "lost"}).status == 409
    repair = shop.ask("repairs", method="POST", body=body | {"preview_id": preview["preview_id"]})
    assert [int(it["instance_key"]) for it in shop.ask(f"repairs/{repair['id']}/instances")["items"]] == keys[2:]


def test_a_repeated_member_is_refused():
    body = b'{"action": {"type": "cancel"}, "filter": {"variable": ["a != 1"], "variable": ["a != 2"]}}'
    view = ViewScenario(process(start(), end())).view
    assert "more than once" in respond(view, ClientRequest("POST", "repairs", body, None)).detail


def test_a_value_in_any_scope_is_excluded_and_a_condition_that_excludes_nothing_gets_a_warning():
    shop = ViewScenario(process(start(), service_task("pay", loop=loop("=items", "item"))))
    _, other = (shop.start({"items": items}) for items in (["A-1", "A-2"], ["A-3"]))
    assert shop.keys(variable="item != A-1") == [other]
    for value, warnings in (("A-1", 0), ("a-1", 1)):
        body = {"action": {"type": "cancel"}, "filter": {"variable": [f"item != {value}"]}, "dry_run": True}
        assert len(shop.ask("repairs", method="POST", body=body)["warnings"]) == warnings


@pytest.mark.parametrize(
    ("condition", "skipped"), [("total > 100", "1 running instance"), ('total > "1"', "2 running")]
)
def test_a_preview_counts_the_values_that_an_order_cannot_compare(condition, skipped):
    shop = ViewScenario(process(start(), service_task("pay")))
    for total in (50, 150, "150"):
        shop.start({"total": total})
    body = {"action": {"type": "cancel"}, "filter": {"variable": [condition]}, "dry_run": True}
    (warning,) = shop.ask("repairs", method="POST", body=body)["warnings"]
    assert f"It skips {skipped}" in warning
