"""On two real cells, a payment in time beats its deadline through an outage, unless a person releases the timer."""

from datetime import UTC, datetime, timedelta

import pytest
from tests.core.partitions import key_at
from tests.node.cells.payments import cluster, list_results, start_order
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

__all__ = ["cluster"]

pytestmark = pytest.mark.faults


def test_only_the_orders_that_were_paid_in_time_are_shipped_after_their_cell_was_down(cluster):
    deadline = datetime.now(UTC) + timedelta(seconds=20)
    *in_time, late = orders = [key_at(1, 2, number) for number in range(11)]
    keys = [start_order(cluster, order, deadline) for order in orders]
    cluster.kill_cell(2)
    for order in in_time:
        cluster.publish("paid", order, {}, message_id=order)
    cluster.wait_until(lambda: datetime.now(UTC) > deadline + timedelta(seconds=1))
    cluster.publish("paid", late, {}, message_id=late)

    cluster.start_cell(2)

    assert list_results(cluster, keys) == ["shipped"] * 10 + ["cancelled"]


def test_timers_wait_for_the_first_cell_until_a_person_releases_them(cluster):
    orders = [key_at(1, 2, number) for number in range(2)]
    for order in orders:
        cluster.publish("paid", order, {}, message_id=order)
    cluster.kill_cell(1)
    released = start_order(cluster, orders[0], datetime.now(UTC))
    with ViewClient(cluster.nodes[1].port, retries=True) as client:
        cluster.wait_until(lambda: "Timers wait for another partition" in client.request("GET", "stalls").text)

        answer = result_of(client.request("POST", "timers/release", json={"process_id": "process"}))

        assert answer.items() >= {"count": 1, "remaining_count": 0, "silent_cells": [1]}.items()
        assert list_results(cluster, [released]) == ["cancelled"]
        notes = result_of(client.request("GET", f"instances/{released}"))["interventions"]
        assert [note["kind"] for note in notes] == ["release_timer"]
    patient = start_order(cluster, orders[1], datetime.now(UTC))
    cluster.start_cell(1)
    assert list_results(cluster, [patient]) == ["shipped"]
