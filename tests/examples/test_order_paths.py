"""The order's paths, tested with the engine's pytest plugin as a customer would."""

import pytest

from examples.order_fulfilment.decisions import JOB_RETRIES
from examples.order_fulfilment.orders import ORDER_PLACED, ORDER_SHIPPED
from examples.order_fulfilment.shop import PROCESS_FILES
from examples.order_fulfilment.workers import OUT_OF_STOCK

pytestmark = pytest.mark.engine


@pytest.fixture
def order(flowplane):
    flowplane.deploy(*PROCESS_FILES)
    flowplane.publish(ORDER_PLACED, variables={"order": {"id": "7", "remindAfter": "P3D"}})
    return flowplane.find_instance("order-fulfilment")


def test_late_shipment_gets_a_reminder_and_then_an_invoice(flowplane, order):
    for job_type in ("retrieve-payment", "reserve-stock", "remind-warehouse"):
        flowplane.complete_jobs(job_type)
    flowplane.complete_jobs("issue-invoice", lambda variables: {"invoiceId": f"invoice-{variables['order']['id']}"})

    flowplane.advance_time(days=2)
    order.assert_not_reached("remind-warehouse")
    flowplane.advance_time(days=1)
    flowplane.publish(ORDER_SHIPPED, "7")

    order.assert_path("wait-for-shipment", "remind-warehouse", "issue-invoice", "order-fulfilled")
    order.assert_variables(invoiceId="invoice-7")
    order.assert_completed()


def test_missing_stock_refunds_the_payment_and_tells_the_customer(flowplane, order):
    flowplane.complete_jobs("retrieve-payment")
    flowplane.throw_error("reserve-stock", OUT_OF_STOCK)
    flowplane.complete_jobs("refund-payment")
    notices = flowplane.complete_jobs("notify-customer")

    order.assert_path("out-of-stock", "refund-payment", "order-refused")
    assert [call["news"] for call in notices.calls] == ["refused: out of stock"]


def test_payment_that_keeps_failing_needs_a_person(flowplane, order):
    payments = flowplane.fail_jobs("retrieve-payment", "The provider is down")

    order.assert_incident("retrieve-payment", "provider is down")
    assert len(payments.calls) == JOB_RETRIES
