"""A body may have members that this engine does not know, unless they ask for something."""

import pytest
from flowplane_engine.node.rest.bodies import Body, Part, read_body
from flowplane_engine.protocol.refusals import Refused


def test_a_later_clients_unset_flag_is_ignored():
    assert read_body(b'{"laterFlag": false}', Body) == Body()


@pytest.mark.parametrize("name", ["allowOverrideAssignment", "assigned"])
def test_a_false_flag_of_tasklist_v1_is_refused_by_name(name):
    with pytest.raises(Refused) as refusal:
        read_body(b'{"%s": false}' % name.encode(), Body)

    assert name in refusal.value.detail


class Line(Part):
    count: int


class Order(Body):
    order_id: str
    priority: int = 5
    lines: list[Line] = []


def test_a_null_counts_as_missing():
    content = b'{"orderId": "a", "priority": null, "lines": null, "operationReference": null, "later": null}'

    assert read_body(content, Order) == Order("a")


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b'{"orderId": null}', "Object missing required field `orderId`"),
        (b'{"orderId": 1}', "Expected `str`, got `int` - at `$.orderId`"),
        (b'{"orderId": "a", "lines": [{"count": []}]}', "Expected `int`, got `array` - at `$.lines[0].count`"),
    ],
)
def test_an_invalid_member_is_refused_with_its_place(content, reason):
    with pytest.raises(Refused) as refusal:
        read_body(content, Order)

    assert refusal.value.detail == f"The body is not valid: {reason}."
