"""The workers, over a real connection to a gateway that returns errors."""

import asyncio
from pathlib import Path

import grpc
import pytest

from examples.order_fulfilment.decisions import FLAKY_CARD, Order
from examples.order_fulfilment.ledger import Fact, Ledger
from examples.order_fulfilment.samples import make_order
from examples.order_fulfilment.workers import OUT_OF_STOCK, Services, build_worker
from tests.examples.gateway import BusyGateway, serving

BUSY = grpc.StatusCode.RESOURCE_EXHAUSTED
UNAVAILABLE = grpc.StatusCode.UNAVAILABLE


def make_gateway(job_type: str, order: Order, *, deadline_in_seconds: float = 30.0) -> BusyGateway:
    return BusyGateway(job_type, {"order": order.to_variables()}, deadline_in_seconds=deadline_in_seconds)


def work_one_job(gateway: BusyGateway, folder: Path) -> None:
    """Run the workers until the gateway has the job's result, then stop them gracefully."""

    async def scenario() -> None:
        with Ledger(folder) as ledger:
            async with serving(gateway) as channel:
                worker = build_worker(channel, ledger)
                work = asyncio.create_task(worker.work())
                await asyncio.wait_for(gateway.finished.wait(), 20)
                await asyncio.wait_for(worker.stop(), 10)
                await work

    asyncio.run(scenario())


def facts_of(order: Order, folder: Path) -> list[Fact]:
    with Ledger(folder) as ledger:
        return [entry.fact for entry in ledger.history(order.id)]


def test_completion_is_retried_until_accepted(tmp_path: Path) -> None:
    order = make_order("o-1")
    gateway = make_gateway("retrieve-payment", order)
    gateway.refusals["CompleteJob"] = [BUSY, UNAVAILABLE, BUSY]

    work_one_job(gateway, tmp_path)

    assert gateway.calls["CompleteJob"] == 4
    (request,) = gateway.accepted
    assert (request.jobKey, request.variables) == (7, '{"paymentId": "payment-o-1"}')
    assert facts_of(order, tmp_path) == [Fact.PAYMENT_RETRIEVED]


def test_lost_completion_response_is_not_an_error(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    gateway = make_gateway("retrieve-payment", make_order("o-1"))
    gateway.refusals["CompleteJob"] = [UNAVAILABLE, grpc.StatusCode.NOT_FOUND]

    work_one_job(gateway, tmp_path)

    assert gateway.calls["CompleteJob"] == 2
    # The gateway runs in this process, and gRPC's server logs an error if a poll is cancelled before it starts.
    records = [record for record in caplog.records if not record.name.startswith("grpc.")]
    assert [record for record in records if record.levelname == "ERROR"] == []


def test_failed_payment_is_retried_with_backoff(tmp_path: Path) -> None:
    order = make_order("o-1", card=FLAKY_CARD)
    gateway = make_gateway("retrieve-payment", order)
    gateway.refusals["FailJob"] = [BUSY]

    work_one_job(gateway, tmp_path)

    (request,) = gateway.accepted
    assert (request.retries, request.retryBackOff) == (4, 500)
    assert "did not respond in time" in request.errorMessage
    assert facts_of(order, tmp_path) == [Fact.PAYMENT_FAILED]


def test_missing_stock_throws_a_business_error(tmp_path: Path) -> None:
    order = make_order("o-1", sku="signed-first-edition", quantity=5)
    gateway = make_gateway("reserve-stock", order)
    gateway.refusals["ThrowError"] = [BUSY]

    work_one_job(gateway, tmp_path)

    (request,) = gateway.accepted
    assert request.errorCode == OUT_OF_STOCK
    assert gateway.calls["FailJob"] == 0
    assert facts_of(order, tmp_path) == [Fact.STOCK_REFUSED]


def test_a_job_that_times_out_meanwhile_is_left_to_the_next_worker(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    gateway = make_gateway("retrieve-payment", make_order("o-1"), deadline_in_seconds=0.5)
    gateway.refusals["CompleteJob"] = [BUSY] * 1000

    async def scenario() -> None:
        with Ledger(tmp_path) as ledger:
            async with serving(gateway) as channel:
                worker = build_worker(channel, ledger)
                work = asyncio.create_task(worker.work())
                while "Could not report job 7" not in caplog.text:
                    await asyncio.sleep(0.05)
                await worker.stop()
                await work

    asyncio.run(asyncio.wait_for(scenario(), 20))

    assert gateway.accepted == []


def test_handlers_are_idempotent(tmp_path: Path) -> None:
    variables = make_order("o-1").to_variables()

    async def scenario(services: Services) -> None:
        for _ in range(2):
            await services.retrieve_payment(variables)
            await services.reserve_stock(variables)
            await services.refund_payment(variables)
            await services.remind_warehouse(variables)
            await services.issue_invoice(variables)
            await services.notify_customer(variables, "shipped")

    with Ledger(tmp_path) as ledger:
        asyncio.run(scenario(Services(ledger)))

        facts = [entry.fact for entry in ledger.history("o-1")]
        assert len(facts) == len(set(facts)) == 6


def test_a_flaky_payment_is_charged_at_the_second_attempt(tmp_path: Path) -> None:
    variables = make_order("o-1", card=FLAKY_CARD).to_variables()

    with Ledger(tmp_path) as ledger:
        services = Services(ledger)
        with pytest.raises(Exception, match="did not respond"):
            asyncio.run(services.retrieve_payment(variables))

        assert asyncio.run(services.retrieve_payment(variables)) == {"paymentId": "payment-o-1"}
