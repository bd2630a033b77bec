"""A month's charges come from spans, counts and prices."""

from datetime import timedelta

import pytest

from billing.pricing.descriptions import describe_charge
from billing.selectors.statements import compute_statements
from tests.billing.rows import NOVEMBER, make_count, make_price_book, make_resource, make_span

pytestmark = pytest.mark.django_db


def test_a_resized_cluster_is_charged_for_each_size(alice):
    make_price_book()
    orders = make_resource(alice.organization)
    resized_at = NOVEMBER.since + timedelta(hours=206)
    make_span(orders, NOVEMBER.since - timedelta(days=3), resized_at)
    make_span(orders, resized_at, size="medium")
    make_count(orders, resized_at, 1_532_000)

    statement = compute_statements([alice.organization.pk], NOVEMBER, now=NOVEMBER.next.until)[alice.organization.pk]

    assert [(describe_charge(charge), charge.amount) for charge in statement.charges] == [
        ("Running time, medium", 514 * 28),
        ("Running time, small", 206 * 7),
        ("Started instances", 0),
        ("Started instances", 7610),
    ]
