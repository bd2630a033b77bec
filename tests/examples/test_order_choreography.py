"""The choreographed services, without Kafka. tests/e2e/test_examples.py runs them on it."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from examples.monitoring import cli as monitoring
from examples.order_choreography import cli
from examples.order_choreography.events import Event
from examples.order_choreography.services import SERVICES, find_late_orders, place, remind_warehouse
from examples.order_fulfilment.ledger import Fact, Ledger
from examples.order_fulfilment.outcomes import outcome_of, summarize
from examples.order_fulfilment.samples import make_orders

ORDERS = make_orders(4, "order")
LATE = ORDERS[3]


@pytest.fixture
def ledger(tmp_path):
    with Ledger(tmp_path) as ledger:
        yield ledger


def publish(ledger, event, order, times=1):
    """Deliver an event, and each one that follows from it, this many times."""
    for reactions in SERVICES.values():
        if event in reactions:
            (answer,) = {reactions[event](ledger, order) for _ in range(times)}
            publish(ledger, answer, order, times)


@pytest.mark.parametrize("times", [1, 3])
def test_orders_end_as_on_the_engine_however_often_events_arrive(ledger, times):
    for order in ORDERS:
        publish(ledger, place(ledger, order), order, times)
    publish(ledger, remind_warehouse(ledger, LATE), LATE, times)

    summary = summarize(outcome_of(ledger.history(order.id)) for order in ORDERS)
    assert summary == {"orders": 4, "fulfilled": 3, "refused": 1, "payment_retried": 1, "warehouse_reminded": 1}


def test_the_warehouse_is_reminded_once_a_parcel_is_late(ledger):
    publish(ledger, Event.PAYMENT_RETRIEVED, LATE)
    reserved_at = ledger.history(LATE.id)[0].happened_at

    assert not ledger.has(LATE.id, Fact.SHIPPED)
    assert find_late_orders(ledger, reserved_at) == []
    assert find_late_orders(ledger, reserved_at + timedelta(seconds=1)) == [LATE]
    remind_warehouse(ledger, LATE)
    assert find_late_orders(ledger, datetime.now(UTC) + timedelta(hours=1)) == []


@pytest.mark.parametrize(
    ("arguments", "message"), [(["--count", "2"], "at least 3 orders"), (["--kafka", "kafka"], "is not an address")]
)
def test_bad_arguments_are_explained(capsys, arguments, message):
    with pytest.raises(SystemExit, match="2"):
        cli.main(arguments)
    assert message in capsys.readouterr().err


def test_setting_up_needs_the_env_file(capsys, monkeypatch):
    monkeypatch.delenv("ZEEBE_ADDRESS", raising=False)

    assert monitoring.main(["set-up"]) == 2
    assert "Load the env file" in capsys.readouterr().err
